package findings

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
)

// NotReadyAfter is how long a worker may say that it is not ready, as at its start, before that is a finding.
const NotReadyAfter = 2 * time.Minute

// Troubles are what is wrong with the workers of a pool. A worker is in at most one of the lists.
type Troubles struct {
	Failing     []Worker
	NotReady    []Worker // for longer than NotReadyAfter
	Unreachable []Worker
	Blocked     []Worker // they drain, and a chain cannot leave
	Held        []Worker // they are cordoned or drain; also the names that are, without a session
	Partial     bool     // there were too many to look at all

	Crashing []Crashing // the most recent first
}

// Worker is a worker with a trouble.
type Worker struct {
	Node    string // POOL:SESSION; "": only its name is known
	Name    string
	Address string
	Why     string
}

// Crashing is a name whose sessions keep crashing.
type Crashing struct {
	Name    string
	Crashes int // within [placement.CrashMemory]
	Last    api.ClusterTime
}

// Misfit says for which reasons the workers of a pool cannot get a chain. It is zero if one can.
type Misfit struct{ Held, NotReady, Unmet, Full bool }

func (w Worker) label() string {
	switch {
	case w.Node == "":
		return quoted(w.Name)
	case w.Name == "":
		return w.Node
	}
	return w.Node + " (" + quoted(w.Name) + ")"
}

// argument returns the worker as the last argument of a command.
func (w Worker) argument() string {
	if w.Node == "" {
		return shell.Name(w.Name)
	}
	return w.Node
}

// ofWorkers returns a finding whose title says of one worker, or of several, what they are or do. Its cause
// begins with that of the first.
func ofWorkers(p *Pool, workers []Worker, kind, one, several string) *api.Finding {
	first := workers[0]
	f := &api.Finding{Kind: kind, Severity: api.SeverityWarning}
	if len(workers) == 1 && !p.Troubles.Partial {
		f.Title = "Worker " + first.label() + " " + one + "."
		f.Cause = Sentence(first.Why)
		return f
	}
	f.Title = fmt.Sprintf("%s of pool %s %s.", plural.Grouped(len(workers), "worker", "workers"), p.ID,
		plural.Form(len(workers), one, several))
	if p.Troubles.Partial {
		f.Title = "At least " + f.Title
	}
	f.Cause = Sentence("for example " + first.label() + ": " + first.Why)
	return f
}

func (r *report) workersFailing(p *Pool) *api.Finding {
	all := p.Troubles.Failing
	if len(all) == 0 {
		return nil
	}
	f := ofWorkers(p, all, "worker-failing", "keeps failing", "keep failing")
	f.Cause = join(f.Cause, "A failing worker loses its chains to sound ones, and is tried again later.")
	f.Advice = api.NullString(fmt.Sprintf("See its log, and repair or replace it. "+
		"To keep all chains away meanwhile: holdfast pool drain %s %s", p.ID, all[0].Node))
	return f
}

func (r *report) workersNotReady(p *Pool) *api.Finding {
	all := p.Troubles.NotReady
	if len(all) == 0 || (p.Misfit.NotReady && r.poolVacant(p) != nil) {
		return nil
	}
	f := ofWorkers(p, all, "worker-not-ready", "stays not ready", "stay not ready")
	f.Cause = join(f.Cause, "A worker that is not ready gets no chains, and keeps those that it has.")
	f.Advice = api.NullString(fmt.Sprintf("See its log. To move its chains: holdfast pool drain %s %s",
		p.ID, all[0].Node))
	return f
}

func (r *report) workersUnreachable(p *Pool) *api.Finding {
	all := slices.DeleteFunc(slices.Clone(p.Troubles.Unreachable), func(w Worker) bool { return w.hungChain() != "" })
	if len(all) == 0 {
		return nil
	}
	f := ofWorkers(p, all, "worker-unreachable", "cannot be reached by a caller", "cannot be reached by a caller")
	f.Cause = join(f.Cause, "No chain moves for that, because the caller may be at fault.")
	f.Advice = api.NullString(fmt.Sprintf("Check that its service listens on %s, and the network in between. "+
		"If the worker is at fault: holdfast pool drain %s %s", all[0].Address, p.ID, all[0].Node))
	return f
}

func (r *report) drainsBlocked(p *Pool) *api.Finding {
	all := p.Troubles.Blocked
	if len(all) == 0 {
		return nil
	}
	f := ofWorkers(p, all, "worker-drain-stuck", "cannot finish its drain", "cannot finish their drains")
	f.Advice = api.NullString(fmt.Sprintf("Start a worker that can take its chains, "+
		"or end the drain: holdfast pool uncordon %s %s", p.ID, all[0].argument()))
	return f
}

func (r *report) workersHeld(p *Pool) *api.Finding {
	all := p.Troubles.Held
	if len(all) == 0 || (p.Misfit.Held && r.poolVacant(p) != nil) {
		return nil
	}
	labels := make([]string, len(all))
	for i, w := range all {
		labels[i] = w.label()
	}
	return &api.Finding{
		Kind: "worker-cordoned", Severity: api.SeverityNotice,
		Title:  "Pool " + p.ID + " gives no chains to " + list(labels, "and") + ".",
		Cause:  "An operator has cordoned or drained " + plural.Form(len(all), "it.", "them."),
		Advice: api.NullString("To end that: holdfast pool uncordon " + p.ID + " " + all[0].argument()),
	}
}

func (r *report) workersCrashing(p *Pool) *api.Finding {
	all := slices.DeleteFunc(slices.Clone(p.Troubles.Crashing), p.onlyLosesLease)
	if len(all) == 0 {
		return nil
	}
	names := make([]string, len(all))
	for i, c := range all {
		names[i] = quoted(c.Name)
	}
	return &api.Finding{
		Kind: "worker-crashing", Severity: api.SeverityWarning,
		Title: fmt.Sprintf("%s %s of pool %s %s crashing.", plural.Form(len(all), "Worker", "Workers"),
			list(names, "and"), p.ID, plural.Form(len(all), "keeps", "keep")),
		Cause: fmt.Sprintf("%d sessions with the name %s have fallen silent within %s, the last one %s ago. "+
			"The next ones start on probation, with few chains.",
			all[0].Crashes, names[0], span(placement.CrashMemory), span(time.Duration(max(r.now()-all[0].Last, 0)))),
		Advice: api.NullString("See its log, and whether it runs out of memory or loses the network. " +
			"To keep all chains away meanwhile: holdfast pool drain " + p.ID + " " + shell.Name(all[0].Name)),
	}
}

func (r *report) poolQuarantine(p *Pool) *api.Finding {
	if len(p.Blamed) == 0 {
		return nil
	}
	ids := make([]string, len(p.Blamed))
	for i := range p.Blamed {
		ids[i] = p.Blamed[i].ID
	}
	c := &p.Blamed[0]
	f := &api.Finding{
		Kind: "pool-quarantine", Severity: api.SeverityWarning, Chain: api.NullString(c.ID),
		Title: fmt.Sprintf("%s %s of pool %s %s quarantined for crashing workers.",
			plural.Form(len(ids), "Chain", "Chains"), list(ids, "and"), p.ID, plural.Form(len(ids), "is", "are")),
		Advice: api.NullString("See the logs of its last owners: holdfast decisions --chain " + c.ID +
			". When the cause is fixed: holdfast chain retry " + c.ID),
	}
	state := "It is on trial, and trusted again after " + span(placement.QuarantineEnds) + " with one owner."
	if left := r.left(c.Quarantine.Until); left > 0 {
		state = "It gets no owner for another " + span(left) + "."
	}
	if p.Waiting > 0 {
		f.Severity = api.SeverityCritical
	}
	f.Cause = join(Sentence(plural.Form(len(ids), "", "for example "+c.ID+": ")+string(c.Quarantine.Error)), state)
	return f
}

func (r *report) poolStarting(p *Pool) *api.Finding {
	if p.Awaited == 0 || p.Workers == 0 || r.pooled().Held {
		return nil
	}
	return &api.Finding{
		Kind: "pool-starting", Severity: api.SeverityWarning,
		Title: fmt.Sprintf("Pool %s waits for %s workers that can take chains, and has %s.",
			p.ID, num(p.Awaited), num(p.Open)),
		Cause: "Because of workers_min, no chain gets an owner before that.",
		Advice: api.NullString(fmt.Sprintf("Start more, or begin with these: holdfast pool update %s --workers-min %d",
			p.ID, max(p.Open, 1))),
	}
}

// vacantAdvice says what would give the example of a vacant chain an owner.
func vacantAdvice(p *Pool) string {
	var advice string
	if p.Misfit.Full {
		advice = "Start more workers, or raise their maximum. For those without one of their own: " +
			"holdfast pool update " + p.ID + " --worker-chains-max N."
	}
	if p.Misfit.Unmet {
		advice = join(advice, "Start a worker that meets the constraint, or change --require of the chain or the pool.")
	}
	if p.Misfit.NotReady {
		advice = join(advice, "To see why workers are not ready: holdfast pool show "+p.ID+".")
	}
	if p.Misfit.Held {
		advice = join(advice, "To use a cordoned or draining worker again: holdfast pool uncordon "+p.ID+" WORKER.")
	}
	if advice == "" {
		return "See the logs of its workers, or start more."
	}
	return advice
}
