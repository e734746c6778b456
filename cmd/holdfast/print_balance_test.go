package main

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// A copy whose new node becomes poor during the cooldown shows in the status and the list.
func TestBelowFloorCommands(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 3})
		c.do("chain create web --desired 1")
		c.Settle()
		c.do("chain list --below-floor", "No chain with a copy below the floor matches.")
		holder := func() string { return string(c.state().Chain("web").Holders[0].Node) }
		first := holder()
		c.do("node weight " + first + " 0.2 --reason slow")
		c.until("the copy has moved", func() bool { return len(c.state().Chain("web").Holders) == 1 && holder() != first })
		c.do("node weight " + holder() + " 0.2 --reason slow")
		c.do("status", "1 copy is below it; the lowest is web on "+holder()+", with 0.2",
			"1 waits for the cooldown to end", "cooldown 1 chain")
		c.do("chain list --below-floor", "web "+holder()+" 0.2 0.5 the cooldown to end, in ")
	})
}

// If the scorer panics, the status says so, and the list fails instead of being empty.
func TestBelowFloorUnknown(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := startConsole(t, testcluster.Options{Nodes: 1, Config: func(_ int, cfg *agent.Config) {
			cfg.Scorer = &scheduler.Custom{Score: func(*placement.Chain, *placement.Node) (float64, bool) {
				panic("no table")
			}}
		}})
		c.do("chain create web --desired 1")
		c.Settle()
		c.do("status", "floor not known: the scorer's Score(web, n1) panicked: no table")
		c.fails("chain list --below-floor", "below the floor is not known", "no table")
	})
}

// The status says when a count is old, or has failed, and counts waits that a later version has added.
func TestWriteBalance(t *testing.T) {
	var got strings.Builder
	writeBalance(&got, &api.ClusterStatus{Now: api.ClusterTime(time.Minute), Balance: &api.Balance{
		BelowFloor: 3, WaitFor: map[string]int{"ban": 1, "rain": 2},
		Lowest: &api.LowCopy{Chain: "a", Node: "n1", Score: 0.4999},
	}})
	writeBalance(&got, &api.ClusterStatus{Balance: &api.Balance{Unknown: "the scorer is late"}})
	want := "floor\t3 copies are below it; the lowest is a on n1, with 0.499 (counted 1m ago)\n" +
		"\t1 waits for a return ban to end\n\t2 wait for something else\nfloor\tnot known: the scorer is late\n"
	if got.String() != want {
		t.Errorf("got %q, want %q", got.String(), want)
	}
}

// A server that does not know the filter refuses it, and the error says what to do.
func TestBelowFloorOnOlderServer(t *testing.T) {
	c := newCluster(t, map[string]any{
		"GET /v1/chains": api.InvalidField("below_floor", `"below_floor" is not a parameter of GET /v1/chains`),
	})
	if got := execute(t, c.environ(), "", "chain", "list", "--below-floor"); !strings.Contains(got.err, "too old") {
		t.Errorf("got %+v", got)
	}
}
