package fsm

import (
	"sort"

	"github.com/holdfast-cluster/holdfast/placement"
)

// ring is a queue in revision order. A copy of the struct is an immutable snapshot, because later pushes
// write only beyond the copy's length.
type ring[T any] struct {
	blocks []*[ringBlockSize]ringEntry[T]
	first  int // removed entries of the first block
	n      int
}

type ringEntry[T any] struct {
	revision placement.Revision
	value    T
}

const ringBlockSize = 512

func (r *ring[T]) len() int { return r.n }

func (r *ring[T]) at(i int) *ringEntry[T] {
	i += r.first
	return &r.blocks[i/ringBlockSize][i%ringBlockSize]
}

// push appends an entry. Its revision must not be lower than any other.
func (r *ring[T]) push(at placement.Revision, value T) {
	if r.first+r.n == len(r.blocks)*ringBlockSize {
		// Clip the slice, so that append allocates a new array and the removed blocks can be freed.
		r.blocks = append(r.blocks[:len(r.blocks):len(r.blocks)], new([ringBlockSize]ringEntry[T]))
	}
	r.n++
	*r.at(r.n - 1) = ringEntry[T]{at, value}
}

// pop removes the oldest entry and returns its revision.
func (r *ring[T]) pop() placement.Revision {
	at := r.at(0).revision
	r.first, r.n = r.first+1, r.n-1
	if r.first == ringBlockSize {
		r.first, r.blocks = 0, r.blocks[1:]
	}
	return at
}

// search returns the index of the first entry at or after a revision.
func (r *ring[T]) search(at placement.Revision) int {
	return sort.Search(r.n, func(i int) bool { return r.at(i).revision >= at })
}

// descend calls visit for each entry before that revision (0 = all), newest first, until
// visit returns false.
func (r *ring[T]) descend(before placement.Revision, visit func(*T) bool) {
	i := r.n
	if before != 0 {
		i = r.search(before)
	}
	for i--; i >= 0 && visit(&r.at(i).value); i-- {
	}
}

// get returns the entry with exactly that revision, or nil.
func (r *ring[T]) get(at placement.Revision) *T {
	if i := r.search(at); i < r.n && r.at(i).revision == at {
		return &r.at(i).value
	}
	return nil
}
