package findings

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ago returns the words for the time that has passed since t.
func (r *report) ago(t placement.Time) string {
	return span(time.Duration(max(r.now()-api.ClusterTime(t), 0))) + " ago"
}

// workersLapsing finds workers that run, but keep losing their leases (docs/internals/rules.md#w22).
func (r *report) workersLapsing(p *Pool) *api.Finding {
	if p.Losses == nil || len(p.Losses.Lapses) == 0 {
		return nil
	}
	last := p.Losses.Lapses[0]
	who := Worker{Node: string(placement.WorkerNode(placement.PoolID(p.ID), last.Session)), Name: last.Name}.label()
	f := &api.Finding{
		Kind: "worker-loses-lease", Severity: api.SeverityWarning,
		Title: "Worker " + who + " keeps losing its lease.",
		Advice: api.NullString("See its log. Look for what holds up the whole process: long calls that keep " +
			"Python's interpreter lock or block an event loop, a CPU limit, swapping. Move such work to another " +
			"process, and check its network. A longer lease bears longer pauses, but slows every failover: " +
			"holdfast config set lease_ttl=" + (2 * r.LeaseTTL).String()),
	}
	subject := "It"
	if n := p.Losses.Lapsing; n > 1 {
		f.Title = fmt.Sprintf("%s workers of pool %s keep losing their leases.", num(n), p.ID)
		subject = "For example, " + who
	}
	f.Cause = fmt.Sprintf("%s runs, but has failed %d times to renew its lease of %s in time, last %s. "+
		"Each time, it must stop all its chains.", subject, last.Count, span(r.Lease), r.ago(last.Last))
	return f
}

// onlyLosesLease reports whether the sessions of a name fell silent because a worker that runs has lost its lease.
// Its own finding says so. The name is still crashing if two more sessions have fallen silent.
func (p *Pool) onlyLosesLease(c Crashing) bool {
	if p.Losses == nil {
		return false
	}
	lost := 0
	for _, lapse := range p.Losses.Lapses {
		if lapse.Name == c.Name {
			lost += lapse.Count
		}
	}
	return lost > 0 && c.Crashes-lost < 2
}

// workersMissing finds workers that have not returned after an outage (docs/internals/rules.md#w22).
func (r *report) workersMissing(p *Pool) *api.Finding {
	if p.Losses == nil || p.Losses.Missing == 0 {
		return nil
	}
	n := p.Losses.Missing
	f := &api.Finding{
		Kind: "workers-missing", Severity: api.SeverityWarning,
		Title: fmt.Sprintf("%s of pool %s %s not returned after an outage.",
			plural.Grouped(n, "worker", "workers"), p.ID, plural.Form(n, "has", "have")),
		Cause: fmt.Sprintf("%s ended %s, after the servers were away or many workers fell silent at once. "+
			"The pool has %s now.", plural.Form(n, "Its session", "Their sessions"), r.ago(p.Losses.MissingSince),
			plural.Grouped(p.Workers, "worker", "workers")),
		Advice: "Check that these processes run and reach the servers, and see their logs. " +
			"Workers that you start in their place count as returned.",
	}
	var names []string
	for _, name := range slices.Compact(slices.Sorted(slices.Values(p.Losses.MissingNames))) {
		names = append(names, quoted(name))
	}
	switch {
	case len(names) > n: // nobody can tell which of them the new workers stand for
		f.Title = fmt.Sprintf("Pool %s still lacks %s after an outage.", p.ID, plural.Grouped(n, "worker", "workers"))
		f.Cause = fmt.Sprintf("Workers %s have not returned, but workers with other names have replaced all but %s. "+
			"The last lost session ended %s. The pool has %s now.", list(names, "and"), num(n),
			r.ago(p.Losses.MissingSince), plural.Grouped(p.Workers, "worker", "workers"))
	case len(names) == n:
		f.Cause = join(f.Cause, "Missing: "+list(names, "and")+".")
	case len(names) > 0:
		f.Cause = join(f.Cause, "Among the missing: "+list(names, "and")+".")
	}
	return f
}
