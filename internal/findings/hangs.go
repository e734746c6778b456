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

// hungChain returns the chain of a report that [Hangs] has made, or "".
func (w Worker) hungChain() string {
	rest, prefixed := strings.CutPrefix(w.Why, hangsPrefix)
	chain, _, found := strings.Cut(rest, hangsInfix)
	if !prefixed || !found || strings.HasPrefix(chain, "-") { // it becomes an argument, and anybody can send a report
		return ""
	}
	return chain
}

func (r *report) workersHanging(p *Pool) *api.Finding {
	all := slices.DeleteFunc(slices.Clone(p.Troubles.Unreachable), func(w Worker) bool { return w.hungChain() == "" })
	if len(all) == 0 {
		return nil
	}
	f := ofWorkers(p, all, "worker-process-hangs", "has a process that hangs", "have a process that hangs")
	f.Cause = join(f.Cause, "It is not stopped for that, because it may still finish its work.")
	f.Advice = api.NullString("See the worker's log. Kill the process to have it restarted, or move its chain: " +
		"holdfast chain handover " + shell.Word(all[0].hungChain()))
	return f
}
