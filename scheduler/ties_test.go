package scheduler_test

import (
	"fmt"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A new node gets copies of each table, whether their weights are equal or only similar.
func TestMovesIgnoreNames(t *testing.T) {
	t.Parallel()
	for _, step := range []int64{0, 1000} {
		f := newScoredFleet(t, 1)
		for i := range int64(4) {
			spec := placement.Spec{Weight: 1e6 + i*step}
			f.create(spec, fmt.Sprint("events", i), 8, "n1")
			f.create(spec, fmt.Sprint("users", i), 8, "n1")
		}
		f.join("n2", "yes")
		f.run(10 * time.Minute)
		events := 0
		f.Machine.View().ChainsOn("n2", func(c *placement.Chain, _ *placement.Holder) bool {
			if c.ID < "users" {
				events++
			}
			return true
		})
		if events < 10 || events > 22 {
			t.Errorf("step %d: %d of the %d copies on the new node are of the first table", step, events, f.copiesOn("n2"))
		}
	}
}

// Each node has one shard of each of two tables, and gives up one. They do not all choose the same table.
func TestMovesOfFewCopiesIgnoreNames(t *testing.T) {
	t.Parallel()
	const old = 16
	f := newScoredFleet(t, old)
	node := func(i int) placement.NodeID { return placement.NodeID(fmt.Sprint("n", i+1)) }
	for i := range old {
		f.create(placement.Spec{}, fmt.Sprint("events", i), 1, node(i))
		f.create(placement.Spec{}, fmt.Sprint("users", i), 1, node(i))
		f.join(node(old+i), "yes")
	}
	f.run(10 * time.Minute)
	moved := map[bool]int{}
	for i := range old {
		f.Machine.View().ChainsOn(node(old+i), func(c *placement.Chain, _ *placement.Holder) bool {
			moved[c.ID < "users"]++
			return true
		})
	}
	if events, users := moved[true], moved[false]; min(events, users) < old/4 {
		t.Errorf("the new nodes have %d shards of events, and %d of users", events, users)
	}
}
