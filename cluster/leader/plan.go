package leader

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// planning tracks the scheduler passes of a term.
type planning struct {
	planner *scheduler.Planner
	cursor  scheduler.Cursor

	passes   int                // passes over the inputs below; 0 = none yet in this term
	revision placement.Revision // of the state
	facts    placement.Facts
	installs uint64         // number of installed scorers
	at       placement.Time // time of the last pass

	wake  placement.Time // when the first waiting chain is due; Never = none waits
	more  bool           // the passes have not covered all chains yet
	pause placement.Time // no pass before this time, because the whole last plan was refused
}

// planDue reports whether a pass may find something to do.
func (t *leadership) planDue(view *fsm.View, now placement.Time) bool {
	p := &t.planning
	return p.passes == 0 || now >= p.pause && (p.more || t.outdated(view, now))
}

// outdated reports whether another pass might decide differently: the state, the
// telemetry or the scorer has changed, a chain is due, or the scorer is not steady.
func (t *leadership) outdated(view *fsm.View, now placement.Time) bool {
	p, registry := &t.planning, t.Registry
	return view.Revision != p.revision || t.Facts() != p.facts || registry.Installs() != p.installs ||
		p.wake != placement.Never && now >= p.wake ||
		!registry.Steady() && now.Sub(p.at) >= view.Config.TickInterval
}

// plan makes one scheduler pass and proposes its decisions. It reports whether there were
// any.
func (t *leadership) plan(ctx context.Context, view *fsm.View) (decides bool) {
	p := &t.planning
	first := p.passes == 0
	if first || t.outdated(view, t.clock.read()) {
		p.passes, p.wake = 0, placement.Never
		p.revision, p.facts, p.installs = view.Revision, t.Facts(), t.Registry.Installs()
	}
	input := t.input(view)
	started := time.Now()
	plan := p.planner.Plan(input, view.Touched)
	t.Metrics.PassSeconds.Observe(time.Since(started).Seconds())
	p.passes++
	p.cursor, p.at = plan.Next, input.Now
	if plan.Wake != placement.Never && (p.wake == placement.Never || plan.Wake < p.wake) {
		p.wake = plan.Wake
	}
	p.more = plan.More && (len(plan.Decisions) > 0 || p.passes < plan.Passes)
	if len(plan.Decisions) > 0 && !t.decide(ctx, view, plan.Decisions) {
		p.pause, p.more = input.Now.Add(view.Config.TickInterval), false
		p.wake = p.pause // retry then: a plan that was not committed causes no change that would wake the leader
	}
	if first {
		t.Metrics.FirstDecisionSeconds.Set(time.Since(t.term.Elected).Seconds())
	}
	return len(plan.Decisions) > 0
}

// input returns the input of a pass.
func (t *leadership) input(view *fsm.View) scheduler.Input {
	now := t.clock.read()
	return scheduler.Input{
		View: &view.View, Facts: t.planning.facts, Now: max(now, view.Now), Config: view.Config,
		Scorer: t.Registry.Current(), Cursor: t.planning.cursor, Work: scheduler.WorkUsual, Down: t.serviceDown,
		Renewed: func(n *placement.Node) bool { return t.leases.MayGrant(n, now, view.LeaseTTL()) },
		Lag:     t.lag(view, now),
	}
}

// decide proposes a plan as one batch, valid only in the current term and configuration
// (docs/internals/rules.md#s11), and logs each decision with its verdict. It reports whether the
// next plan will differ: a decision was accepted, or its chain has changed meanwhile.
func (t *leadership) decide(ctx context.Context, view *fsm.View, decisions []placement.Decision) (changed bool) {
	ops := make([]fsm.Op, len(decisions))
	for i, d := range decisions {
		ops[i] = fsm.Op{Actor: "scheduler", Reason: boundReason(d.Reason), Body: fsm.NewDecide(d)}
	}
	for i, res := range t.propose(ctx, t.term.Fence(view), ops) {
		d := decisions[i]
		verdict := string(res.Code)
		if res.OK() {
			verdict = "accepted"
		}
		if !changed {
			c := t.Consensus.View().Chain(d.Chain)
			changed = res.OK() || c == nil || c.Revision != d.ChainRevision
		}
		t.Metrics.Decision(string(d.Cause), verdict)
		t.Logger.Info("decision", "chain", d.Chain, "kind", d.Kind, "cause", d.Cause, "from", d.From, "to", d.To,
			"reason", d.Reason.String(), "verdict", verdict, "detail", res.Detail)
	}
	return changed
}

func boundReason(reason placement.Reason) string {
	text := reason.String()
	return text[:min(len(text), fsm.ReasonMax)]
}

// Input returns the current input of a scheduler pass over the view. Any node can use it
// to compute what the leader would plan.
func (l *Loop) Input(view *fsm.View) scheduler.Input {
	in := scheduler.Input{
		View: &view.View, Facts: l.cfg.Facts(), Now: l.ClusterTime(view), Config: view.Config,
		Scorer: l.cfg.Registry.Current(),
		Down:   func(n *placement.Node) bool { return l.LastRenewal(n).Down },
	}
	if t := l.current.Load(); t != nil {
		in.Now = max(t.clock.read(), view.Now)
		in.Lag = new(primaries.Planner).Lag(t.primariesInput(view, in.Now), nil) // t.primaries belongs to the loop
	}
	return in
}
