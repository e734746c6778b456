package scheduler_test

import (
	"fmt"
	"maps"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// A chain is on a node that scores below the floor, and another node is better by more than
// the gap. Decide proposes one move, with its reason.
func ExampleDecide() {
	nodes := map[placement.NodeID]*placement.Node{}
	for _, id := range []placement.NodeID{"attic", "cellar", "hall"} {
		nodes[id] = &placement.Node{
			ID: id, State: placement.NodeAlive, Eligibility: placement.Eligible, Inventoried: true, Weight: placement.ScoreOne,
		}
	}
	chain := &placement.Chain{
		ID: "books", Revision: 7, EverReady: true, Spec: &placement.Spec{Desired: 2, Weight: int64(placement.ScoreOne)},
		Holders: []placement.Holder{{Node: "attic", Phase: placement.Ready}, {Node: "cellar", Phase: placement.Ready}},
	}
	view := &placement.View{
		Nodes:  placement.TableOf(nodes),
		Chains: placement.TableOf(map[placement.ChainID]*placement.Chain{chain.ID: chain}),
		Usages: placement.TableOf(map[placement.NodeID]placement.Usage{"attic": {Ready: 1}, "cellar": {Ready: 1}}),
	}
	scores := map[placement.NodeID]float64{"attic": 0.7, "cellar": 0.3, "hall": 0.8}
	plan := scheduler.Decide(scheduler.Input{
		View: view, Now: 1, Config: scheduler.DefaultConfig(),
		Scorer: &scheduler.Custom{Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			return scores[n.ID], true
		}},
	})
	for _, d := range plan.Decisions {
		fmt.Printf("%s %s: %s → %s, %s\n", d.Kind, d.Chain, d.From, d.To, d.Mode)
		fmt.Println(d.Reason)
	}
	// Output:
	// open-move books: cellar → hall, place-first
	// below-floor: node cellar scores 0.3, below the floor 0.5; node hall would score 0.8 (scorer scheduler.Custom)
}

// measured is a scorer that rates each node by one number, whatever the chain.
type measured map[scheduler.NodeID]float64

func (m measured) Score(_ scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	score, ok := m[node]
	return score, ok
}

func (m measured) BestAlternative(_ scheduler.ChainID, exclude []scheduler.NodeID) (best scheduler.NodeID, score float64, ok bool) {
	for _, node := range slices.Sorted(maps.Keys(m)) {
		if !slices.Contains(exclude, node) && (!ok || m[node] > score) {
			best, score, ok = node, m[node], true
		}
	}
	return best, score, ok
}

// A program installs its scorer in the registry of its agent, see agent.Agent.Registry. Here, node
// a has the copy, and the node with the best score is dead.
func ExampleFromSimple() {
	var registry scheduler.Registry
	registry.Install(scheduler.FromSimple(measured{"a": 0.3, "b": 0.6, "c": 0.8, "dead": 1}))

	in := simpleInput(nil, 1)
	in.Scorer = registry.Current()
	fmt.Println(scheduler.Decide(in).Decisions[0].Reason)
	// Output: below-floor: node a scores 0.3, below the floor 0.5; node c would score 0.8 (scorer scheduler_test.measured)
}
