package testcluster_test

import (
	"context"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A watch shows within seconds that the copy on a dead node is not live, long before the
// copy counts as lost, so that clients stop sending requests there. It shows the copy as
// live again when the node is back.
//
//race:sample
func TestWatchSeesDeadHolder(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		if _, err := c.Client().PutChain(t.Context(), "orders", api.Spec{}); err != nil {
			t.Fatal(err)
		}
		c.Settle() // a copy on each node
		ctx, cancel := context.WithCancel(t.Context())
		defer cancel()
		victim := c.WaitLeader()%3 + 1 // a follower
		live := make(chan bool, 100)   // whether the victim's copy is live, at each update
		go func() {
			defer close(live)
			for u, err := range c.Client().Watch(ctx, "", client.Position{}) {
				if err != nil {
					return
				}
				for _, h := range u.Chains[0].Holders {
					if h.Node == string(c.ID(victim)) {
						live <- h.Live
					}
				}
			}
		}()
		until := func(want bool, most time.Duration, what string) {
			t.Helper()
			c.WaitFor(what, most, func() bool {
				select {
				case got, ok := <-live:
					return ok && got == want
				default:
					return false
				}
			})
		}
		until(true, time.Second, "the watch lists the chain")
		c.Kill(victim)
		until(false, 5*time.Second, "the watch shows that the copy on the dead node is not live") // repair_delay is a minute
		c.Restart(victim)
		until(true, 10*time.Second, "the watch shows that the copy is live again")
		cancel()
		for range live { // the watch ends inside the bubble
		}
	})
}
