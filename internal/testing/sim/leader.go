package sim

import (
	"fmt"
	"reflect"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/internal/testing/sim/simleader"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// beginTerm starts the real leader's pass, with no memory of earlier terms.
func (w *World) beginTerm() {
	w.steady = w.Clock
	w.ticked = w.Clock
	w.dead = map[placement.Incarnation]placement.Time{}
	w.waiting = map[placement.ChainID]int{}
	w.leader = simleader.New(reconcile.Config{
		Node:     "leader",
		Term:     w.Term,
		View:     func() *fsm.View { return w.Machine.View() },
		Clock:    func() (now, steady placement.Time) { return w.Clock, w.steady },
		Evidence: evidence{w},
		Registry: &w.scorers,
		Plan:     w.newPlanner(),

		Apart:       guard.Needed,
		OwnerScores: w.ownerScores,
	}, simleader.Log{Commit: w.commitProposal, Late: w.delay, Chance: w.chance, Proposed: w.checkProposal})
	w.apart = w.newApart()
}

// evidence implements [reconcile.Evidence].
type evidence struct{ *World }

func (e evidence) CutOff(v *fsm.View) bool                       { return e.term != nil && e.term.examiner.CutOff(v) }
func (e evidence) Facts() placement.Facts                        { return e.facts }
func (e evidence) Standings(*placement.View) placement.Standings { return nil }

func (e evidence) Gossiping() map[string]bool {
	alive := map[string]bool{}
	for _, n := range e.nodes {
		alive[n.instanceName()] = n.reachable()
	}
	return alive
}

// lead probes all nodes, and gives the leader a turn.
func (w *World) lead() error {
	if ops := w.loads(); ops != nil {
		w.keepError(w.apply(ops...))
	}
	v := w.Machine.View()
	for _, n := range w.nodes {
		// A process with another data directory does not answer for the old one.
		if m := v.Node(n.id); m != nil {
			answers := w.answers(n) && m.Instance == n.instanceName()
			w.leader.Probe(m, answers)
			w.noteProbe(m, answers)
		}
	}
	w.leader.HoldPlans = w.holds
	if !w.chance("pass skipped", 8) && w.leader.Turn() {
		w.keepError(w.noOrphans(v.LeaseMax))
		w.keepError(w.holdsEnd())
		w.checkSuspects(v)
	}
	w.planApart()
	w.judge()
	return w.failed
}

// holdsEnd checks after a pass that the leader has committed the time at which a freeze or a repair pause ends.
func (w *World) holdsEnd() error {
	v := w.Machine.View()
	end := placement.Never
	if v.Freeze != nil {
		end = v.Freeze.Until
	}
	if v.RepairPause != nil {
		end = reconcile.Earlier(end, v.RepairPause.Until)
	}
	if end != placement.Never && w.Clock.Sub(max(end, w.ticked)) > time.Second {
		return fmt.Errorf("holds-end: a freeze or repair pause is %v overdue", w.Clock.Sub(end))
	}
	return nil
}

// commitProposal commits an entry of the leader.
func (w *World) commitProposal(b fsm.Batch) []fsm.Result {
	for _, op := range b.Ops {
		switch body := op.Body.(type) {
		case *fsm.Observe:
			w.note("the leader sees %s as %s", body.Node, body.State)
		case *fsm.MarkCopiesLost:
			w.note("the leader gives up copies on %s", body.Node)
		case *fsm.ExpireLease:
			w.Faults["lease expired"]++
			w.keepError(w.leaseHasEnded(body.Incarnation))
		}
	}
	w.ticked = w.Clock
	results, err := w.commitWithResults(b)
	w.keepError(err)
	return results
}

func (w *World) delay(b fsm.Batch) {
	w.note("the leader's plan of %d decisions is late", len(b.Ops))
	w.late = append(w.late, b)
}

// newPlanner returns the passes of a new planner.
func (w *World) newPlanner() reconcile.PlanFunc {
	planner := scheduler.NewPlanner()
	return func(in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
		return w.plan(planner, in, changes)
	}
}

// plan is a pass of the real planner, which faults may cut short or deceive.
func (w *World) plan(planner *scheduler.Planner, in scheduler.Input, changes scheduler.Changes) scheduler.Plan {
	if w.chance("short pass", 8) {
		in.Work = []int{0, 1, 3}[w.rng.IntN(3)]
	}
	if plan, blind := w.planWithoutHolds(in); blind {
		return plan
	}
	if w.chance("changes forgotten", 50) {
		changes = func(placement.Revision, func(placement.ChainID), func(placement.NodeID)) bool { return false }
	}
	plan := planner.Plan(in, changes)
	w.keepError(w.compare(in, plan))
	return plan
}

// planWithoutHolds returns, now and then, the plan of a leader that ignores a restore
// guard, a freeze or a repair pause. Apply must refuse such a plan. A late plan does not
// test that, because it is refused for its age.
func (w *World) planWithoutHolds(in scheduler.Input) (scheduler.Plan, bool) {
	v := *in.View
	if v.RestoreGuard == nil && v.Freeze == nil && v.RepairPause == nil || !w.chance("hold ignored", 4) {
		return scheduler.Plan{}, false
	}
	v.RestoreGuard, v.Freeze, v.RepairPause = nil, nil, nil
	in.View = &v
	return scheduler.Decide(in), true
}

// compare checks some plans against the full Decide (rule S25).
func (w *World) compare(in scheduler.Input, plan scheduler.Plan) error {
	if _, random := in.Scorer.(noise); random || w.sampled == 0 || w.rng.IntN(w.sampled) != 0 {
		return nil // a random scorer gives other scores the second time
	}
	if full := scheduler.Decide(in); !reflect.DeepEqual(plan, full) {
		return fmt.Errorf("incremental is not full (rule S25): the planner plans %+v, Decide %+v", plan, full)
	}
	return nil
}

// elect makes another node the leader. Its planner starts empty, its cluster clock goes on
// from the last committed time, and its wall clock may be wrong by hours. It may commit
// what the old leader appended, under its own term (rule S11).
func (w *World) elect() error {
	w.leader = nil // its slow entry is lost
	for _, b := range w.late {
		if b.Term != w.Term || !w.chance("entry of an older term", 2) {
			continue
		}
		if err := w.commit(b); err != nil {
			return err
		}
	}
	w.Term++
	w.note("leader of term %d", w.Term)
	w.Clock = w.Machine.View().Now
	w.skew = 0
	w.beginTerm()
	if w.chance("wall clock wrong", 2) {
		w.skew = time.Duration(w.rng.IntN(48)-24) * time.Hour
	}
	if w.Judged {
		w.chooseLeader()
	}
	return nil
}

// tell logs the decisions that were accepted since the last call.
func (w *World) tell() {
	if !w.Trace {
		return
	}
	v := w.Machine.View()
	for at := min(w.told, v.Revision) + 1; at <= v.Revision; at++ {
		r := v.Decision(at)
		if r == nil || r.Verdict != placement.Accepted {
			continue
		}
		d := r.Decision
		way := ""
		for _, s := range []struct {
			word string
			node placement.NodeID
		}{{"from", d.From}, {"to", d.To}, {"by", d.Source}} {
			if s.node != "" {
				way += " " + s.word + " " + string(s.node)
			}
		}
		w.note("%s %s of %s%s: %s", d.Cause, d.Kind, d.Chain, way, d.Reason)
	}
	w.told = v.Revision
}
