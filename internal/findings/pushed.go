package findings

import (
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// ScoreTable is the table that a source has pushed.
type ScoreTable struct {
	Source  string
	Rows    int
	Expires api.ClusterTime

	// Unmatched is the node or zone of one row, such as `node "n9"`, if no row is about a node, or about a worker
	// whose pool uses scores. Otherwise it is "".
	Unmatched string

	// UnmatchedChain is the id or label in one row, if no row is about a chain that exists. Otherwise it is "".
	UnmatchedChain string
}

// List joins names for a sentence, and counts those after the first few.
func List(names []string) string { return list(names, "and") }

// ScorerWithoutScores returns the name of the leader's scorer if that ignores pushed scores, or else "".
func (in *Input) ScorerWithoutScores() string {
	name := in.leadersScorer()
	if name == builtInScorer || strings.HasPrefix(name, builtInScorer+" with ") {
		return ""
	}
	return name
}

// pushedScores finds tables that do not count.
func (r *report) pushedScores() {
	var live []string
	for _, t := range r.Scores {
		age := time.Duration(r.now() - t.Expires)
		switch {
		case age >= 0:
			r.add(api.SeverityWarning, "scores-expired", fmt.Sprintf("The scores of source %s have expired.", t.Source),
				fmt.Sprintf("Their TTL ended %s ago without a new push, so they no longer count.", span(age)),
				fmt.Sprintf("Check the program that runs holdfast scores put --source %s. "+
					"To remove the table: holdfast scores clear --source %[1]s", t.Source))
		case t.Rows == 0: // no fault, because a list of exceptions may be empty
			r.add(api.SeverityNotice, "scores-empty", fmt.Sprintf("The table of source %s is empty.", t.Source),
				"Its last push had no rows, as from a query without a result.",
				fmt.Sprintf("If it should have rows, check the program that runs holdfast scores put --source %s. "+
					"To remove the table: holdfast scores clear --source %[1]s", t.Source))
		case t.Unmatched != "":
			r.add(api.SeverityWarning, "scores-unmatched", fmt.Sprintf("The scores of source %s match no node.", t.Source),
				fmt.Sprintf("No row names a node, a zone, or a worker of a pool with placement scorer, "+
					"so the table has no effect. One row is for %s.", t.Unmatched),
				"Use the ids that holdfast node list shows; with Prometheus, --node-label names the label that has them. "+
					"To see the rows: holdfast scores show --source "+t.Source)
		case t.UnmatchedChain != "":
			r.add(api.SeverityWarning, "scores-unmatched",
				fmt.Sprintf("The scores of source %s match no chain.", t.Source),
				fmt.Sprintf("No row names an existing chain or one of its labels, so the table has no effect. "+
					"One row is for %q.", t.UnmatchedChain),
				"Use the ids that holdfast chain list shows. If the scores are for all chains, push them without "+
					"the column or label that has this value, or clear the source once. "+
					"To see the rows: holdfast scores show --source "+t.Source)
		default:
			live = append(live, t.Source)
		}
	}
	if scorer := r.ScorerWithoutScores(); scorer != "" && len(live) > 0 {
		r.add(api.SeverityWarning, "scores-ignored", "Pushed scores have no effect.",
			fmt.Sprintf("The leader's scorer %q ignores the scores of %s.", scorer, List(live)),
			"Install the built-in scorer, alone or with your own score. "+
				"To remove a table: holdfast scores clear --source "+live[0])
	}
}
