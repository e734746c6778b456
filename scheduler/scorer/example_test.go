package scorer_test

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// A service whose nodes keep models in memory wants copies where the model is already
// loaded. Its score counts in addition to load, space, health and zones.
func ExampleWith() {
	loaded := map[placement.NodeID]bool{"n2": true, "n3": true}
	own := &scheduler.Custom{
		Score: func(_ *placement.Chain, n *placement.Node) (float64, bool) {
			if loaded[n.ID] {
				return 1, true
			}
			return 0.3, true // below the floor of 0.5: copies move away
		},
		Name: "models",
		Explain: func(_ *placement.Chain, n *placement.Node) string {
			if loaded[n.ID] {
				return "model in memory"
			}
			return "model not in memory"
		},
	}

	// An embedded node gets the scorer as agent.Config.Scorer. Here it scores a cluster of
	// three nodes and one chain.
	nodes := map[placement.NodeID]*placement.Node{}
	for _, id := range []placement.NodeID{"n1", "n2", "n3"} {
		nodes[id] = &placement.Node{
			ID: id, State: placement.NodeAlive, Eligibility: placement.Eligible, Inventoried: true, Weight: placement.ScoreOne,
		}
	}
	chain := &placement.Chain{
		ID: "chat", Revision: 7, EverReady: true, Spec: &placement.Spec{Desired: 2, Weight: int64(placement.ScoreOne)},
		Holders: []placement.Holder{{Node: "n1", Phase: placement.Ready}, {Node: "n2", Phase: placement.Ready}},
	}
	weight := placement.Usage{Ready: 1, Weight: chain.Spec.Weight}
	plan := scheduler.Decide(scheduler.Input{
		View: &placement.View{
			Nodes:  placement.TableOf(nodes),
			Chains: placement.TableOf(map[placement.ChainID]*placement.Chain{chain.ID: chain}),
			Usages: placement.TableOf(map[placement.NodeID]placement.Usage{"n1": weight, "n2": weight}),
		},
		Now: 1, Config: scheduler.DefaultConfig(), Scorer: scorer.With(own),
	})
	for _, d := range plan.Decisions {
		fmt.Printf("%s: %s → %s\n%s\n", d.Chain, d.From, d.To, strings.ReplaceAll(d.Reason.String(), "; ", "\n"))
	}
	// Output:
	// chat: n1 → n3
	// below-floor: node n1 scores 0.3 (model not in memory), below the floor 0.5
	// node n3 would score 1 (scorer built-in with models)
}
