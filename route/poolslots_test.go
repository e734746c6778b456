package route_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/route"
)

// W9: a pool with slots maps each key to the same chain as Slots does.
func TestW9SlotsAgreeWithPools(t *testing.T) {
	for _, n := range []int{1, 7, 1024} {
		slots, pool := route.Slots("rooms", n), placement.Pool{ID: "rooms", Slots: n}
		for i := range 200 {
			key := fmt.Sprint("zoë-", i, "\xff")
			if got, err := pool.ChainOf(key); err != nil || string(got) != slots.Chain(key) {
				t.Fatalf("%q of %d: the pool has %s (%v), Slots has %s", key, n, got, err, slots.Chain(key))
			}
		}
	}
}
