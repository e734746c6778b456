package fsm

import (
	"cmp"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A tree is a *btree.Map. Whatever an exported type can reach must have this type instead, or every importer would
// compile the map again (docs/internals/architecture.md#build-time).
type tree[K cmp.Ordered, V any] interface {
	placement.Table[K, V]
	Scan(visit func(K, V) bool)
	Min() (K, V, bool)
	Set(key K, value V) (V, bool)
	Delete(key K) (V, bool)
}

// mapOf returns the map behind a table of this package. Unlike the interface, it lets no argument escape to the heap.
func mapOf[K cmp.Ordered, V any](t placement.Table[K, V]) *btree.Map[K, V] {
	return t.(*btree.Map[K, V]) //nolint:errcheck,forcetypeassert // this package has made it
}

// share returns a copy of a tree that only the caller writes to, in constant time.
func share[K cmp.Ordered, V any](t placement.Table[K, V]) *btree.Map[K, V] { return mapOf(t).Copy() }

// fork returns a copy of an immutable tree. Unlike share, it does not write to the original, which other
// goroutines may read or copy concurrently.
func fork[K cmp.Ordered, V any](t placement.Table[K, V]) *btree.Map[K, V] {
	shared := *mapOf(t)
	return shared.Copy()
}
