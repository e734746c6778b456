package server

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/internal/replicas/unreplicated"
	"github.com/holdfast-cluster/holdfast/placement"
)

// planUnreplicatedMax is how many chains the warnings of a plan name.
const planUnreplicatedMax = 10

// unreplicatedWarnings says what a plan does to the chains whose primary has something that is not replicated. end
// is the state after the plan. The chains that lose it come first.
func unreplicatedWarnings(now, end *placement.View, chains []placement.ChainID, known placement.Standings) []string {
	has := unreplicated.In(known)
	var all, staying []string
	for _, id := range chains {
		o := now.Owner(id)
		if o == nil || o.Vacant() {
			continue
		}
		switch what := has(id, o.Node); {
		case what == "":
		case end.Owns(id, o.Node):
			staying = append(staying, fmt.Sprintf(
				"balance leaves chain %s alone, because its primary on node %s has what is not replicated: %s",
				id, o.Node, what))
		default:
			all = append(all, fmt.Sprintf(status.LossFormat, id, o.Node, what))
		}
	}
	all = append(all, staying...)
	if more := len(all) - planUnreplicatedMax; more > 0 {
		all = append(all[:planUnreplicatedMax], fmt.Sprintf("more chains that have what is not replicated: %d", more))
	}
	return all
}
