package cli

import (
	"strings"
	"testing"
	"testing/synctest"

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

// A server that does not know the filter refuses it, and the error says what to do.
func TestBelowFloorOnOlderServer(t *testing.T) {
	c := newCluster(t, map[string]any{
		"GET /v1/chains": api.InvalidField("below_floor", `"below_floor" is not a parameter of GET /v1/chains`),
	})
	if got := execute(t, c.environ(), "", "chain", "list", "--below-floor"); !strings.Contains(got.err, "too old") {
		t.Errorf("got %+v", got)
	}
}
