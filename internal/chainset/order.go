package chainset

import (
	"cmp"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Hash returns a number that breaks ties between equal chains. Related chains, such as the shards of one table, have
// adjacent ids. In the order of ids, they would all move to the same new nodes.
func Hash(id placement.ChainID) uint64 {
	var hash uint64
	for i := range len(id) {
		hash = (hash ^ uint64(id[i])) * 0x9e3779b97f4a7c15
		hash ^= hash >> 32
	}
	return hash * 0x9e3779b97f4a7c15
}

// fewChains is the size below which [Set.Scatter] sorts by [Hash]. If each node has one shard of each of two tables,
// positions would make all nodes choose the same table.
const fewChains = 8

// Scatter calls visit for each chain, until visit returns false. It serves the purpose of [Hash] without sorting a
// large set: it applies Fibonacci hashing to the positions, so the first chains come evenly from the range of ids.
// The start depends on the length in such a way that the sequence continues once those chains have been deleted.
//
//go:noinline
func (s *Set) Scatter(visit func(placement.ChainID) bool) {
	t, ok := s.tree.(*tree)
	if !ok {
		return
	}
	n := t.Len()
	if n > 1 && n < fewChains {
		ids := t.Keys()
		slices.SortFunc(ids, func(a, b placement.ChainID) int { return cmp.Compare(Hash(a), Hash(b)) })
		slices.Values(ids)(visit)
		return
	}
	whole, fraction := math.Modf(float64(n) / math.Phi)
	step := int(whole)
	for gcd(step, n) > 1 { // such a step would miss some chains
		step++
	}
	at := int((1 - fraction) * float64(n))
	for range n {
		at %= n
		if id, _ := t.GetAt(at); !visit(id) {
			return
		}
		at += step
	}
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
