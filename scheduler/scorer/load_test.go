package scorer_test

import (
	"fmt"
	"math"
	"slices"
	"strings"
	"testing"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// loaded is a simulated cluster whose chains have measured loads.
type loaded struct {
	sim
	*testing.T
	live      *scene.Live
	planner   *scheduler.Planner
	handOvers []string
}

// tenants returns a cluster of that many nodes and chains, each with a load of 100 and
// that many copies.
func tenants(t *testing.T, nodes, chains, copies int, owned bool) *loaded {
	s := &loaded{sim: sim{Scene: scene.New()}, T: t, planner: scheduler.NewPlanner()}
	for i := range nodes {
		s.AddNode(nodeName(i)).Capabilities = placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}}
	}
	for i := range chains {
		c := s.AddChain(chainName(i), copies)
		for k := range copies {
			s.AddHolder(c, nodeName((i+k*(1+i/nodes%4))%nodes), placement.Ready)
		}
	}
	s.live = s.Start()
	t.Cleanup(s.live.Stop)
	for i := range chains {
		spec := *s.Chains[chainName(i)].Spec
		spec.Owned = owned
		s.commit(fsm.NewPutChain(chainName(i), spec))
	}
	loads := map[placement.ChainID]int64{}
	for i := range chains {
		loads[chainName(i)] = 100_000
	}
	s.measure(loads)
	s.settle()
	s.moves, s.times, s.handOvers = nil, nil, nil
	return s
}

func nodeName(i int) placement.NodeID   { return placement.NodeID(fmt.Sprintf("n%02d", i)) }
func chainName(i int) placement.ChainID { return placement.ChainID(fmt.Sprintf("c%03d", i)) }

func (s *loaded) commit(bodies ...fsm.Body) {
	s.Helper()
	ops := make([]fsm.Op, len(bodies))
	for i, b := range bodies {
		ops[i] = fsm.Op{Actor: "test", Reason: "test", Body: b}
	}
	results, err := s.live.Commit(fsm.Batch{Now: s.Now, Ops: ops})
	for _, r := range results {
		if !r.OK() {
			s.Fatalf("refused: %s: %s", r.Code, r.Detail)
		}
	}
	if err != nil {
		s.Fatal(err)
	}
}

// measure commits what the leader would commit of new loads, and returns how many.
func (s *loaded) measure(loads map[placement.ChainID]int64) int {
	s.Helper()
	changed := scheduler.ChangedLoads(s.live.View(), loads)
	values := make([]int64, len(changed))
	for i, id := range changed {
		values[i] = loads[id]
	}
	if len(changed) > 0 {
		s.commit(&fsm.SetLoads{Chains: changed, Loads: values})
	}
	return len(changed)
}

// own lets the leader plan owners, and the owners yield at once.
func (s *loaded) own() (busy bool) {
	s.Helper()
	plan := scheduler.Owners(scheduler.OwnerInput{View: s.live.View(), Now: s.Now, Balance: true, Renewed: func(*placement.Node) bool { return true }})
	for _, g := range plan.Grants {
		s.commit(&fsm.GrantOwners{Node: g.Node.ID, Incarnation: g.Node.Incarnation, Chains: g.Chains})
	}
	for _, h := range plan.HandOvers {
		s.handOvers = append(s.handOvers, fmt.Sprintf("%s %s>%s", h.Chain, s.live.View().Owner(h.Chain).Node, h.To))
		s.commit(&fsm.HandOver{Chain: h.Chain, To: h.To, Cause: h.Cause})
	}
	var released []fsm.Release
	v := s.live.View()
	if v.Owners != nil {
		v.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
			if o.Yielding != "" {
				released = append(released, fsm.Release{Chain: id, Token: o.Token})
			}
			return true
		})
	}
	if len(released) > 0 {
		s.commit(&fsm.ReleaseOwners{Items: released})
	}
	return len(plan.Grants)+len(plan.HandOvers)+len(released) > 0
}

// settle runs the cluster until three cooldowns have passed without a decision.
func (s *loaded) settle() {
	s.Helper()
	for steps, quiet := 0, 0; quiet < 30; steps++ {
		if steps == 2000 {
			s.Fatalf("no rest after %d moves and %d hand-overs", len(s.moves), len(s.handOvers))
		}
		busy := s.own()
		s.planned()
		busy = len(s.pass(s.live).Decisions) > 0 || busy
		if err := invariant.Accounting(s.live.Machine.View()); err != nil {
			s.Fatal(err)
		}
		if quiet++; busy {
			quiet = 0
		}
	}
}

// planned fails if the planner, which is told of changes, plans anything else than a full pass.
func (s *loaded) planned() {
	s.Helper()
	in := scheduler.Input{View: s.live.View(), Now: s.Now, Config: s.Config, Scorer: scorer.New()}
	if diff := cmp.Diff(scheduler.Decide(in), s.planner.Plan(in, s.live.Machine.View().Touched)); diff != "" {
		s.Fatalf("(-decided +planned):\n%s", diff)
	}
}

// spread returns the least and the highest load of a node, relative to the mean.
func (s *loaded) spread() (least, most float64) {
	v, sum := s.live.View(), 0.0
	least = math.Inf(1)
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		w := float64(v.Weight(id))
		least, most, sum = min(least, w), max(most, w), sum+w
		return true
	})
	mean := sum / float64(v.Nodes.Len())
	return least / mean, most / mean
}

// even fails if two nodes differ by more than the band, plus one chain of the usual load.
func (s *loaded) even() {
	s.Helper()
	if least, most := s.spread(); most-least > 0.072+0.03 {
		s.Errorf("after %d moves and %d hand-overs, nodes have %.2f to %.2f of the mean load", len(s.moves), len(s.handOvers), least, most)
	}
	s.neverBack(s.T)
	for _, h := range s.handOvers {
		chain, way, _ := strings.Cut(h, " ")
		from, to, _ := strings.Cut(way, ">")
		if slices.Contains(s.handOvers, fmt.Sprintf("%s %s>%s", chain, to, from)) {
			s.Errorf("chain %s was handed over from %s to %s and back", chain, from, to)
		}
	}
}

// One of 500 tenants becomes 30 times hotter. It stays, and just enough others leave its node.
// If chains have owners and other copies, they are handed over, and hardly any is copied. All comes
// to rest with even nodes, and nothing goes back.
func TestOneHotTenant(t *testing.T) {
	for _, test := range []struct {
		name             string
		copies           int
		owned            bool
		moves, handOvers int // at most
	}{
		{"one copy", 1, false, 23, 0},
		{"three copies", 3, false, 39, 0},
		{"one owned copy", 1, true, 23, 23}, // each move needs one
		{"three owned copies", 3, true, 3, 31},
	} {
		t.Run(test.name, func(t *testing.T) {
			s := tenants(t, 10, 500, test.copies, test.owned)
			s.measure(map[placement.ChainID]int64{"c007": 3_000_000})
			s.settle()
			s.even()
			s.atMost(t, test.moves)
			if len(s.handOvers) > test.handOvers {
				t.Errorf("%d hand-overs, want at most %d", len(s.handOvers), test.handOvers)
			}
			if slices.ContainsFunc(s.moves, func(d placement.Decision) bool { return d.Chain == "c007" }) {
				t.Error("the hot tenant moved, although every other node would be as loaded")
			}
		})
	}
}

// Two tenants on the same node become 30 times hotter. One of them must leave the other, before
// any of the small ones moves.
func TestHotTenantsPart(t *testing.T) {
	for _, owned := range []bool{false, true} {
		s := tenants(t, 10, 500, 1, owned)
		s.measure(map[placement.ChainID]int64{"c007": 3_000_000, "c017": 3_000_000})
		s.settle()
		s.even()
		if len(s.moves) == 0 || s.moves[0].Chain != "c007" && s.moves[0].Chain != "c017" {
			t.Errorf("owned %v: the first move is not that of a hot tenant: %v", owned, s.moves)
		}
		s.atMost(t, 45)
	}
}
