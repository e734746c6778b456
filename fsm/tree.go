package fsm

import (
	"cmp"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A tree is a *btree.Map behind an interface. Every field that is reachable from an exported type must use
// this interface. Otherwise each importing package would compile the generic map again
// (docs/internals/architecture.md#build-time).
type tree[K cmp.Ordered, V any] interface {
	placement.Table[K, V]
	Scan(visit func(K, V) bool)
	Min() (K, V, bool)
	Set(key K, value V) (V, bool)
	Delete(key K) (V, bool)
}

// mapOf returns the B-tree behind a table of this package. Calls on the concrete type, unlike calls through
// the interface, do not make their arguments escape to the heap.
func mapOf[K cmp.Ordered, V any](t placement.Table[K, V]) *btree.Map[K, V] {
	return t.(*btree.Map[K, V]) //nolint:errcheck,forcetypeassert // this package has made it
}

// copyTree returns a copy-on-write copy of a tree in constant time. Copying writes to the original, so only
// the tree's writer may call it.
func copyTree[K cmp.Ordered, V any](t placement.Table[K, V]) *btree.Map[K, V] { return mapOf(t).Copy() }

// forkTree returns a writable copy of an immutable tree. Unlike copyTree, it does not write to the
// original, which other goroutines may read or copy concurrently.
func forkTree[K cmp.Ordered, V any](t placement.Table[K, V]) *btree.Map[K, V] {
	shared := *mapOf(t)
	return shared.Copy()
}
