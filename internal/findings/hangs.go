package findings

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The words of a worker's report about a chain that hangs. Workers and servers of different releases share them.
const (
	hangsPrefix = "chain "
	hangsInfix  = " hangs: "
)

// Hangs returns the text with which a worker reports itself as unreachable, because the process of a chain hangs.
// A server that does not know this form shows it as any such report.
func Hangs(chain placement.ChainID, how string) string {
	return placement.CleanWhy(hangsPrefix + string(chain) + hangsInfix + how)
}

// ParseHangs returns the chain of a report that [Hangs] has made, and the words for a reader who already knows that
// a process hangs. For any other report, both are "".
func ParseHangs(why string) (chain, details string) {
	rest, prefixed := strings.CutPrefix(why, hangsPrefix)
	chain, how, found := strings.Cut(rest, hangsInfix)
	// The chain becomes an argument, and anybody can send a report.
	if !prefixed || !found || chain == "" || strings.HasPrefix(chain, "-") {
		return "", ""
	}
	return chain, hangsPrefix + chain + ", " + how
}

// hungChain returns the chain whose process hangs according to the worker's report, or "".
func (w Worker) hungChain() string {
	chain, _ := ParseHangs(w.Why)
	return chain
}

func (r *report) workersHanging(p *Pool) *api.Finding {
	all := slices.DeleteFunc(slices.Clone(p.Troubles.Unreachable), func(w Worker) bool { return w.hungChain() == "" })
	if len(all) == 0 {
		return nil
	}
	chain, details := ParseHangs(all[0].Why)
	all[0].Why = details
	f := ofWorkers(p, all, "worker-process-hangs", "has a process that hangs", "have a process that hangs")
	f.Cause = join(f.Cause, "Nothing is killed for that, because a process may still finish its work.")
	f.Advice = api.NullString("See the worker's log. Kill the process to have it restarted, or move its chain: " +
		"holdfast chain handover " + shell.Word(chain))
	return f
}
