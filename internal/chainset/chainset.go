package chainset

import (
	"slices"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Set is a set of chains. The zero value is empty.
type Set struct {
	tree any // a *tree, or nil
}

type tree = btree.Set[placement.ChainID]

// Insert adds a chain. It is fastest for ascending ids.
//
//go:noinline
func (s *Set) Insert(id placement.ChainID) {
	t, ok := s.tree.(*tree)
	if !ok {
		t = new(tree)
		s.tree = t
	}
	t.Load(id)
}

// Delete removes a chain, if the set has it.
//
//go:noinline
func (s *Set) Delete(id placement.ChainID) {
	if t, ok := s.tree.(*tree); ok {
		t.Delete(id)
	}
}

// Len returns the number of chains.
//
//go:noinline
func (s *Set) Len() int {
	if t, ok := s.tree.(*tree); ok {
		return t.Len()
	}
	return 0
}

// Ascend calls visit for each chain from first on, until visit returns false.
//
//go:noinline
func (s *Set) Ascend(first placement.ChainID, visit func(placement.ChainID) bool) {
	if t, ok := s.tree.(*tree); ok {
		t.Ascend(first, visit)
	}
}

// Scan calls visit for each chain, until visit returns false.
func (s *Set) Scan(visit func(placement.ChainID) bool) { s.Ascend("", visit) }

// Keys returns all chains in a new slice.
func (s *Set) Keys() []placement.ChainID { return slices.Collect(s.Scan) }

// Min returns the first chain, or "" if the set is empty.
func (s *Set) Min() placement.ChainID {
	for id := range s.Scan {
		return id
	}
	return ""
}

// Clear removes all chains.
func (s *Set) Clear() { s.tree = nil }
