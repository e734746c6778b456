package testcluster_test

import (
	"errors"
	"fmt"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// S26: a voter that lacks a few large entries, and gets them over a slow link, is alive. No answer of any
// node may rely on it until it has caught up.
func TestLateVoterIsNotReliedOn(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{
			Config: func(_ int, cfg *agent.Config) { cfg.Profile = cluster.ProfileLAN },
		})
		leader := c.WaitLeader()
		other := leader%3 + 1
		late := other%3 + 1
		ctx, id := t.Context(), string(c.ID(other))
		mayStop := func(at, node int) bool {
			check, err := c.Client(at).CanStop(ctx, string(c.ID(node)), client.At(api.Stale))
			if err != nil {
				t.Fatal(err)
			}
			return check.OK
		}
		c.CreatePool("jobs", api.PoolPut{})
		c.Kill(late)
		if mayStop(leader, other) {
			t.Error("a voter may stop just after another has died")
		}
		for i := range 40 {
			spec := api.Spec{Pool: "jobs", Labels: map[string]string{}}
			for k := range 64 {
				spec.Labels[fmt.Sprint("k", k)] = fmt.Sprintf("%0250d", 64*i+k)
			}
			if _, err := c.Client(leader).PutChain(ctx, fmt.Sprint("c", i), spec); err != nil {
				t.Fatal(err)
			}
		}
		c.Throttle(late, 150_000)
		c.Restart(late)
		c.Advance(12 * time.Second)
		n := c.View(leader).Node(c.ID(late))
		if string(n.State) != api.NodeAlive || c.View(late).Chain("c39") != nil {
			t.Fatalf("the node must be alive and behind, and is %s", n.State)
		}

		for _, at := range []int{leader, other} {
			if mayStop(at, other) || mayStop(at, leader) || !mayStop(at, late) {
				t.Errorf("node %d must let only the late voter stop", at)
			}
			lose := api.PlanRequest{PlanChange: api.PlanChange{Lose: []string{id}}}
			if p, err := c.Client(at).Plan(ctx, lose, client.At(api.Stale)); err != nil || !p.NoQuorum {
				t.Errorf("the plan of node %d keeps the quorum: %v", at, err)
			}
			o, err := c.Client(at).Overview(ctx)
			atRisk := func(f api.Finding) bool { return f.Kind == "quorum-at-risk" }
			if err != nil || o.Nodes[other-1].CanStop || !slices.ContainsFunc(o.Status.Findings, atRisk) {
				t.Errorf("the overview of node %d is %+v: %v", at, o, err)
			}
		}
		_, err := c.Client(other).Maintenance(ctx, id, 0, "test")
		if p, ok := errors.AsType[*api.Problem](err); !ok || p.Code != api.CannotStop {
			t.Errorf("maintenance: %v", err)
		}
		node := c.Node(leader).Node()
		if node.Transfer(ctx, c.ID(late), "test") == nil {
			t.Error("the late voter became the leader")
		}
		if node.TakeVote(ctx, c.View(leader).Node(c.ID(other))) == nil {
			t.Error("the other voter may be removed")
		}

		c.Throttle(late, 0)
		c.WaitFor("the voter may stop", time.Minute, func() bool { return mayStop(leader, other) })
	})
}
