package findings

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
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

// scorerFaults finds the useless answers of the leader's scorer.
func (r *report) scorerFaults() {
	for _, f := range r.Status.ScorerFaults {
		example := f.Example + "."
		if f.Count > 1 {
			example = fmt.Sprintf("%s (%d times).", f.Example, f.Count)
		}
		switch f.Kind {
		case scoring.FaultNoRefusal:
			r.add(api.SeverityCritical, "scorer-blocks-repair", "Repair waits for the scorer.",
				"Nothing is placed where the scorer might refuse it: "+f.Example+".",
				"Fix the scorer's Refuse, or install another scorer.")
		case scoring.FaultPanic:
			r.add(api.SeverityWarning, "scorer-panics", "The scorer panics.", example+" Evictions pause while it does.",
				"Fix the scorer. The leader's log has the stack.")
		case scoring.FaultLate:
			r.add(api.SeverityWarning, "scorer-late", "The scorer is late.",
				f.Example+". Evictions wait for its answers, and missing copies are placed without its scores.",
				"Let the scorer answer from memory, and fetch its data in the background.")
		case scoring.FaultOutOfRange:
			r.add(api.SeverityWarning, "scorer-out-of-range", "The scorer gives scores outside 0 to 1.", example,
				"Scale the scores to 0 to 1, and return false for no opinion.")
		case scoring.FaultUnknownNode:
			r.add(api.SeverityWarning, "scorer-unknown-node", "The scorer offers nodes that do not exist.", example,
				"Use the ids that holdfast node list shows.")
		}
	}
}
