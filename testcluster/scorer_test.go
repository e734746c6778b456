package testcluster_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// oneAlternative is a Simple that gives every node the same score, and has one alternative.
type oneAlternative struct {
	others, score float64
	node          scheduler.NodeID
}

func (o oneAlternative) Score(_ scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	if node == o.node {
		return o.score, true
	}
	return o.others, true
}

// BestAlternative ignores what is excluded.
func (o oneAlternative) BestAlternative(scheduler.ChainID, []scheduler.NodeID) (scheduler.NodeID, float64, bool) {
	return o.node, o.score, true
}

// idleWithOneCopy returns an idle cluster of four nodes with one copy of chain x. nodes has its holder first.
func idleWithOneCopy(t *testing.T) (c *testcluster.Cluster, nodes []placement.NodeID) {
	c = testcluster.Start(t, testcluster.Options{Nodes: 4, Replicated: func(cfg *placement.Config) { cfg.Cooldown = 5 * time.Second }})
	if _, err := c.Client().PutChain(t.Context(), "x", api.Spec{Desired: new(1)}); err != nil {
		t.Fatal(err)
	}
	c.Settle()
	c.Advance(90 * time.Second) // all timers end
	nodes = []placement.NodeID{c.View(c.WaitLeader()).Chain("x").Holders[0].Node}
	for _, i := range c.Nodes() {
		if !slices.Contains(nodes, c.ID(i)) {
			nodes = append(nodes, c.ID(i))
		}
	}
	return c, nodes
}

func installOnAll(c *testcluster.Cluster, s scheduler.PlacementScorer) {
	for _, i := range c.Nodes() {
		c.Node(i).Registry().Install(s)
	}
}

// An idle leader must use a new scorer at its next tick, and so must the next leader.
func TestScorerIsReplacedWhileRunning(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, nodes := idleWithOneCopy(t)
		movesTo := func(node placement.NodeID) {
			t.Helper()
			leader := c.WaitLeader()
			installOnAll(c, scheduler.FromSimple(oneAlternative{others: 0.1, score: 0.9, node: node}))
			c.WaitFor("a move to "+string(node), 2*c.View(leader).Config.TickInterval, func() bool {
				return c.View(leader).Chain("x").Holder(node) != nil
			})
			c.Settle()
			c.Advance(time.Minute)
			if h := c.View(leader).Chain("x").Holders; len(h) != 1 || h[0].Node != node {
				t.Fatalf("the holders are %+v, want %s", h, node)
			}
		}
		movesTo(nodes[1])
		if _, err := c.Client().TransferLeadership(t.Context(), "", "test"); err != nil {
			t.Fatal(err)
		}
		c.Settle()
		movesTo(nodes[2])

		// The production scorer is asked only after a change, so the installation itself must count as one.
		if _, err := c.Client().SetWeight(t.Context(), string(nodes[2]), 0.1, "test"); err != nil {
			t.Fatal(err)
		}
		c.Advance(time.Minute)
		leader := c.WaitLeader()
		moved := func() bool {
			return len(c.View(leader).Chain("x").Moves) > 0 || c.View(leader).Chain("x").Holder(nodes[2]) == nil
		}
		if moved() {
			t.Fatal("the copy has moved for a weight that the scorer does not know")
		}
		installOnAll(c, scorer.New())
		c.WaitFor("a move off the node with a low weight", 2*c.View(leader).Config.TickInterval, moved)
	})
}

// Nonsense from a scorer must move nothing, and explanations, forecasts and new chains must work.
func TestScorerNonsenseIsHarmless(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c, nodes := idleWithOneCopy(t)
		holder, free, cordoned := nodes[0], nodes[1], nodes[2]
		if _, err := c.Client().Cordon(t.Context(), string(cordoned), "test"); err != nil {
			t.Fatal(err)
		}
		for i, s := range []scheduler.Simple{
			oneAlternative{math.NaN(), 0.9, free},
			oneAlternative{0.1, math.NaN(), free},
			oneAlternative{math.Inf(-1), math.Inf(1), free},
			oneAlternative{1e300, -1e300, free},
			oneAlternative{0.1, 0.1, holder},
			oneAlternative{0.1, 0.9, "stranger"},
			oneAlternative{0.1, 0.9, cordoned},
			nil,
		} {
			installOnAll(c, scheduler.FromSimple(s))
			id := fmt.Sprint("new-", i)
			_, created := c.Client().PutChain(t.Context(), id, api.Spec{})
			c.Advance(3 * time.Second)
			_, explained := c.Client().Explain(t.Context(), "x")
			_, explainedNode := c.Client().ExplainNode(t.Context(), string(holder))
			_, forecast := c.Client().DrainForecast(t.Context(), string(holder))
			if created != nil || explained != nil || explainedNode != nil || forecast != nil {
				t.Errorf("with %v: create: %v, explain: %v, explain the node: %v, forecast: %v", s, created, explained, explainedNode, forecast)
			}
			v := c.View(c.WaitLeader())
			if h := v.Chain("x").Holders; len(h) != 1 || h[0].Node != holder {
				t.Fatalf("with %v the holders are %+v, want %s", s, h, holder)
			}
			if live := v.LiveCount(v.Chain(placement.ChainID(id))); live != 3 {
				t.Errorf("with %v a new chain has %d copies, want 3", s, live)
			}
		}
	})
}

// namedScorer is a Simple with a name.
type namedScorer struct {
	scoreTable
	name string
}

func (n namedScorer) Name() string { return n.name }

// Every node reports voters whose scorers differ, also after the one that differed has died.
func TestDifferentScorersAreAFinding(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: 3})
		expect := func(words string) {
			t.Helper()
			c.Advance(3 * time.Second)
			for _, i := range c.Nodes() {
				if !c.Running(i) {
					continue
				}
				status, err := c.Client(i).Status(t.Context())
				if err != nil {
					t.Fatal(err)
				}
				cause := "no finding"
				for _, f := range status.Findings {
					if f.Kind == "scorers-differ" {
						cause = f.Cause
					}
				}
				if !strings.Contains(cause, words) {
					t.Errorf("node %d has %s, want %s", i, cause, words)
				}
			}
		}
		expect("no finding")
		c.Node(2).Registry().Install(scheduler.FromSimple(scoreTable{}))
		expect(`n1 and n3 have "built-in"; n2 has "testcluster_test.scoreTable"`)
		c.Node(2).Registry().Install(scorer.With(&scheduler.Custom{Name: "gpu"}))
		c.Node(3).Registry().Install(nil)
		expect(`n2 has "built-in with gpu"; n3 has "none"`)
		installOnAll(c, scheduler.FromSimple(namedScorer{name: "v1"}))
		expect("no finding")

		leader := c.WaitLeader()
		c.Node(leader).Registry().Install(scheduler.FromSimple(namedScorer{name: "v2"}))
		expect(`has "v2"`)
		c.Kill(leader)
		c.WaitLeader()
		expect(`has "v2"`)
	})
}
