package agent_test

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// fastest is a scorer that prefers the nodes in its list, in that order.
type fastest []scheduler.NodeID

func (f fastest) Score(_ scheduler.ChainID, node scheduler.NodeID) (float64, bool) {
	if slices.Contains(f, node) {
		return 1, true
	}
	return 0.3, true // below the floor: the copy moves if there is an alternative
}

func (f fastest) BestAlternative(_ scheduler.ChainID, exclude []scheduler.NodeID) (scheduler.NodeID, float64, bool) {
	for _, node := range f {
		if !slices.Contains(exclude, node) {
			return node, 1, true
		}
	}
	return "", 0, false
}

// A scorer with two methods replaces the production scorer. That works before Run, and at any
// time while the agent runs.
func ExampleAgent_Registry() {
	a, err := agent.New(agent.Config{Node: "n1", DataDir: "data", BootstrapExpect: 1})
	if err != nil {
		fmt.Println(err)
		return
	}
	prior := a.Registry().Install(scheduler.FromSimple(fastest{"n4", "n5"}))
	fmt.Printf("replaced a %T\n", prior)
	a.Registry().Install(prior) // back to the production scorer
	// Output: replaced a *scorer.Scorer
}
