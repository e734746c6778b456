// Package ranked has a set whose members are ordered by a rank that can change, such as a deadline or a
// load. A change costs logarithmic time. It is not safe for concurrent use.
package ranked

import (
	"cmp"
	"iter"

	"github.com/tidwall/btree"
)

// Set has keys with a rank each. Of two with the same rank, the larger key counts as lower. The zero
// value is empty.
type Set[K, R cmp.Ordered] struct {
	ranks map[K]R
	order *btree.BTreeG[member[K, R]]
}

type member[K, R cmp.Ordered] struct {
	key  K
	rank R
}

func lower[K, R cmp.Ordered](a, b member[K, R]) bool {
	return a.rank < b.rank || a.rank == b.rank && a.key > b.key
}

// Put adds a key, or changes its rank.
func (s *Set[K, R]) Put(key K, rank R) {
	if s.ranks == nil {
		s.ranks, s.order = map[K]R{}, btree.NewBTreeGOptions(lower[K, R], btree.Options{NoLocks: true})
	}
	if old, ok := s.ranks[key]; ok {
		if old == rank {
			return
		}
		s.order.Delete(member[K, R]{key, old})
	}
	s.ranks[key] = rank
	s.order.Set(member[K, R]{key, rank})
}

// Delete removes a key, if the set has it.
func (s *Set[K, R]) Delete(key K) {
	if rank, ok := s.ranks[key]; ok {
		delete(s.ranks, key)
		s.order.Delete(member[K, R]{key, rank})
	}
}

// Has reports whether the set has a key.
func (s *Set[K, R]) Has(key K) bool {
	_, ok := s.ranks[key]
	return ok
}

// Len returns the number of keys.
func (s *Set[K, R]) Len() int { return len(s.ranks) }

// Get returns the rank of a key.
func (s *Set[K, R]) Get(key K) (rank R, ok bool) {
	rank, ok = s.ranks[key]
	return rank, ok
}

// Highest returns the key with the highest rank. ok is false if the set is empty.
func (s *Set[K, R]) Highest() (key K, rank R, ok bool) {
	if s.Len() == 0 {
		return key, rank, false
	}
	m, _ := s.order.Max()
	return m.key, m.rank, true
}

// Median returns the key in the middle. The set must not be empty.
func (s *Set[K, R]) Median() K {
	m, _ := s.order.GetAt(s.Len() / 2)
	return m.key
}

// Ascend returns the keys from the lowest rank on. The set must not change meanwhile.
func (s *Set[K, R]) Ascend() iter.Seq2[K, R] {
	return func(yield func(K, R) bool) {
		if s.Len() > 0 {
			s.order.Scan(func(m member[K, R]) bool { return yield(m.key, m.rank) })
		}
	}
}

// Descend is like Ascend, from the highest rank on.
func (s *Set[K, R]) Descend() iter.Seq2[K, R] {
	return func(yield func(K, R) bool) {
		if s.Len() > 0 {
			s.order.Reverse(func(m member[K, R]) bool { return yield(m.key, m.rank) })
		}
	}
}

// UpTo returns at most n keys whose rank is limit or lower, the lowest first.
func (s *Set[K, R]) UpTo(limit R, n int) []K {
	var keys []K
	for key, rank := range s.Ascend() {
		if rank > limit || len(keys) >= n {
			break
		}
		keys = append(keys, key)
	}
	return keys
}
