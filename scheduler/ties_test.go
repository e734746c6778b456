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
