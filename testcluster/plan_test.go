package testcluster_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A cluster must do what its plan has forecast. It makes one move at a time, so the targets do not
// depend on which of two copies ends first.
func TestPlanComesTrue(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{
			Config: longHeartbeat, Nodes: 6, Zones: []string{"a", "b", "c"},
			Replicated: func(cfg *placement.Config) { cfg.BalanceMovesMax, cfg.DrainMovesMax = 0, 1 },
		})
		const chains, size = 12, 1000
		create(t, c, chains)
		c.Settle()
		for i := range chains {
			if _, err := c.Client().PutContent(t.Context(), fmt.Sprint("c", i), strings.NewReader(strings.Repeat("x", size)), size); err != nil {
				t.Fatal(err)
			}
		}
		c.Settle()
		follower := c.Client(c.WaitLeader()%6 + 1)
		change := api.PlanChange{Drain: []string{string(c.ID(6))}}
		p, err := follower.Plan(t.Context(), api.PlanRequest{PlanChange: change})
		if err != nil {
			t.Fatal(err)
		}
		if _, err := follower.ApplyPlan(t.Context(), string(p.ID), change, "test"); err != nil {
			t.Fatal(err)
		}
		c.Settle()

		moves := 0
		for _, r := range c.Decisions() {
			if uint64(r.Revision) > p.Revision && r.Verdict == placement.Accepted && r.Decision.Kind == placement.KindOpenMove {
				moves++
			}
		}
		if moves == 0 || p.Moves != moves || p.Bytes != int64(moves)*size || p.Stopped != "" {
			t.Errorf("%d moves were made; the forecast had %d with %d bytes", moves, p.Moves, p.Bytes)
		}
		v := c.View(c.WaitLeader())
		for _, n := range p.Nodes {
			id := placement.NodeID(n.ID)
			if u := v.Usage(id); u.Ready != n.After.Copies || u.UsedBytes != n.After.Bytes || string(v.Node(id).Eligibility) != n.After.Eligibility {
				t.Errorf("node %s is %s with %+v; the forecast had %+v", id, v.Node(id).Eligibility, u, n.After)
			}
		}
	})
}
