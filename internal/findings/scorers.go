package findings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
)

// scorers finds voters that would place chains differently if they led.
func (r *report) scorers() {
	voters := slices.Sorted(maps.Keys(r.Status.Scorers))
	byScorer := map[string][]string{}
	for _, node := range voters {
		name := r.Status.Scorers[node]
		byScorer[name] = append(byScorer[name], node)
	}
	if len(byScorer) < 2 {
		return
	}
	var groups []string
	for _, name := range slices.Sorted(maps.Keys(byScorer)) {
		nodes := byScorer[name]
		groups = append(groups,
			fmt.Sprintf("%s %s %q", list(nodes, "and"), plural.Form(len(nodes), "has", "have"), name))
	}
	r.add(api.SeverityWarning, "scorers-differ", "The voters have different scorers.",
		strings.Join(groups, "; ")+". Only the leader's is used, so a failover can move chains.",
		"Set the same agent.Config.Scorer on every node.").Nodes = voters
}
