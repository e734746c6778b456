package scorer_test

import (
	"fmt"
	"testing"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/internal/scene"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// The first round of an overloaded node is a tenth of its ready copies: two of twenty, but one of nineteen.
// Chain x is the twentieth, and the same plan decides on it first. The state machine must accept the whole plan.
func TestS36RoundCountsEarlierDecisionsOfThePlan(t *testing.T) {
	const moved = "chain x desired=3 : a b c \n forced x a>d"
	for _, c := range []struct {
		name, lines string
		emptyReady  bool
		owned       bool // by node a
		round       int
	}{
		{name: "the copy stays", lines: "chain x desired=1 : a", round: 2},
		{name: "the copy stays until its target is ready", lines: moved, round: 2},
		{name: "a move evicts first", lines: "config swap_mode=evict-first \n" + moved, round: 1},
		{name: "a move has nothing to copy", lines: moved, emptyReady: true, round: 1},
		{name: "a move with nothing to copy waits for the owner", lines: moved, emptyReady: true, owned: true, round: 2},
		{
			name: "a move with nothing to copy waits for another copy", emptyReady: true, round: 2,
			lines: "node e state=suspect \n chain x desired=3 : a b e \n forced x a>d",
		},
		{name: "a move completes", lines: "chain x desired=1 : a b \n move x 7 balance a>b waiting", round: 1},
		{name: "a surplus copy is dropped", lines: "chain x desired=1 : a b", round: 1},
	} {
		t.Run(c.name, func(t *testing.T) {
			s := sceneOf(t, "node a \n node b \n node c \n node d \n"+c.lines)
			samples := map[placement.NodeID]placement.Sample{}
			for _, node := range []placement.NodeID{"a", "b", "c", "d"} {
				samples[node] = placement.Sample{MemoryFreeBytes: -1}
				if c.emptyReady {
					s.Nodes[node].Capabilities = placement.Capabilities{{Key: placement.CapabilityEmptyCopies, Text: "ready"}}
				}
				for i := range 19 {
					s.AddChain(placement.ChainID(fmt.Sprint(node, i)), 1, node)
				}
			}
			samples["a"] = placement.Sample{Load: 5, MemoryFreeBytes: -1}
			if c.owned {
				for _, n := range s.Nodes {
					n.Capabilities = append(n.Capabilities, placement.Capability{Key: placement.CapabilityOwner, Text: "yes"})
				}
			}
			live := s.Start()
			if c.owned {
				makeOwner(t, live, "x", "a")
			}
			plan := scheduler.Decide(scheduler.Input{
				View: live.View(), Now: s.Now, Config: s.Config, Scorer: scorer.New(),
				Facts: placement.Facts{Samples: placement.TableOf(samples)},
			})

			results, err := live.Commit(live.Proposal(plan.Decisions))
			if err != nil {
				t.Fatal(err)
			}
			for i, result := range results {
				if !result.OK() {
					t.Errorf("%s is refused: %s", pairOf(plan.Decisions[i]), result.Detail)
				}
			}
			if round := live.View().Node("a").Relief; round.Size != c.round || round.Given != c.round {
				t.Errorf("the round is %+v, want a full round of %d: %+v", round, c.round, plan.Decisions)
			}
		})
	}
}

// makeOwner turns a chain into an owned one, and grants it to a node.
func makeOwner(t *testing.T, live *scene.Live, chain placement.ChainID, node placement.NodeID) {
	t.Helper()
	view := live.View()
	spec := *view.Chain(chain).Spec
	spec.Owned = true
	grant := &fsm.GrantOwners{Node: node, Incarnation: view.Node(node).Incarnation, Chains: []placement.ChainID{chain}}
	results, err := live.Do(fsm.Op{Body: fsm.NewPutChain(chain, spec)}, fsm.Op{Body: grant})
	if err != nil || !live.View().Owns(chain, node) {
		t.Fatalf("node %s has not become the owner of %s: %+v, %v", node, chain, results, err)
	}
}
