package testcluster_test

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/sweep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A minute after the last upload, an idle cluster writes no log entries.
func TestQuietClusterWritesNothing(t *testing.T) {
	sweep.Long(t)
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3, Replicated: func(cfg *placement.Config) { cfg.MoveDeadline = time.Minute }})
		desired := 2
		for _, id := range []string{"a", "b"} {
			if _, err := c.Client().PutChain(t.Context(), id, api.Spec{Desired: &desired}); err != nil {
				t.Fatal(err)
			}
		}
		c.Settle()
		settled := c.View(c.WaitLeader()).Index
		c.Advance(5 * time.Minute) // cooldowns may last this long
		if wrote := c.View(c.WaitLeader()).Index - settled; wrote > 20 {
			t.Errorf("the cluster wrote %d entries in five minutes of cooldown, want at most 20", wrote)
		}
		if _, err := c.Client().PutContent(t.Context(), "a", strings.NewReader("content"), 7); err != nil {
			t.Fatal(err)
		}
		c.Advance(70 * time.Second)
		before := c.View(c.WaitLeader()).Index
		c.Advance(10 * time.Minute)
		if after := c.View(c.WaitLeader()).Index; after != before {
			t.Errorf("an idle cluster wrote %d entries in ten minutes, want none", after-before)
		}
	})
}
