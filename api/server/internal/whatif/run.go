package whatif

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

const (
	horizon = 10 * placement.DurationMax

	// idleShare limits how late a timer of the scheduler is noticed: by 1/idleShare of the time since
	// the last change. Thousands of cooldowns that lead to no move then cost few passes.
	idleShare = 8
)

// run plays the leader. Its clock, in.Now, jumps from one event to the next.
type run struct {
	*Trial
	opts  Options
	out   *Forecast
	nodes *nodes

	began  placement.Time
	active placement.Time // of the last change
	wake   placement.Time // the scheduler's next timer; Never = none
	loss   placement.Time // when copies may be due to be marked lost; Never = there are no more
	owned  placement.Time // of the last change of an owner
}

func newRun(t *Trial, opts Options) *run {
	now := max(t.in.Now, t.fork.View().Now)
	t.in.Now = now
	large := t.fork.View().Chains.Len()-t.fork.View().PoolOwners > scheduler.WorkUsual
	return &run{
		Trial: t, opts: opts, out: &Forecast{Outlook: Outlook{examples: MovesListed}},
		nodes: newNodes(opts.Bandwidth, large, t.stranded),
		began: now, active: now, loss: now, owned: now,
	}
}

// untilRest handles events until none is left, or a limit is reached.
func (r *run) untilRest() error {
	for {
		if err := r.instant(); err != nil || r.out.Stopped != "" {
			return err
		}
		next := r.next()
		switch {
		case next == placement.Never:
			return nil
		case next.Sub(r.began) > horizon:
			r.out.Stopped = LimitHorizon
			return nil
		}
		r.in.Now = next
	}
}

// instant does everything that is due now.
func (r *run) instant() error {
	v, now := r.fork.View(), r.in.Now
	if p := v.RepairPause; p != nil {
		r.out.Paused = p.Until.Sub(r.began)
	}
	due, ended := r.nodes.finish(v, now)
	for _, e := range ended {
		r.touch(e.cause, e.at)
	}
	// The entry is also the tick that ends pauses, deadlines and maintenance.
	if err := r.Apply(append(append(due, r.losses(v)...), r.expiries(v)...)...); err != nil {
		return err
	}
	r.plan()
	return nil
}

// touch records that something has changed, for a move with that cause if there is one.
func (r *run) touch(cause placement.Cause, at placement.Time) {
	r.active, r.out.Took = r.in.Now, max(r.out.Took, at.Sub(r.began))
	switch g := r.out.group(cause); {
	case g != nil:
		g.Done = max(g.Done, at.Sub(r.began))
	case cause == placement.CauseOwner:
		r.out.OwnerChanges++
		r.owned = r.active
	}
}

// plan makes passes, as the leader does, until they have covered all chains without a decision. While
// a wave is under way, the pass at its end continues instead.
func (r *run) plan() {
	r.planOwners()
	r.wake = placement.Never
	for idle := 1; !r.limited(); idle++ {
		plan, accepted := r.nextPass(idle <= 1)
		switch {
		case accepted:
			for i := range plan.Decisions {
				r.touch(plan.Decisions[i].Cause, r.in.Now)
			}
			r.wake, idle = placement.Never, 0
			r.planOwners()
		case len(plan.Decisions) > 0: // all were refused: the leader tries again
			r.wake = reconcile.Earlier(r.wake, r.in.Now.Add(r.fork.View().Config.TickInterval))
		default:
			r.wake = reconcile.Earlier(r.wake, plan.Wake)
		}
		r.nodes.follow(r.fork.View(), r.in.Now)
		if r.nodes.waves && len(r.nodes.tasks) > 0 && len(plan.Decisions) < scheduler.DecisionsMax/2 {
			r.wake = placement.Never
			return
		}
		if !accepted && (!plan.More || idle >= plan.Passes) {
			return
		}
	}
}

// nextPass makes a pass. After a change in a large cluster, it first tries a short one that begins with
// the most urgent nodes: it usually fills the budgets, and the rest of a long one would find them spent.
func (r *run) nextPass(changed bool) (plan scheduler.Plan, accepted bool) {
	if r.nodes.waves && changed {
		usual := r.in
		r.in.Work, r.in.Cursor.BalanceNode, r.in.Cursor.Balance = scheduler.DecisionsMax, "", ""
		plan, accepted = r.pass(&r.out.Outlook)
		r.in.Work, r.in.Cursor.BalanceNode, r.in.Cursor.Balance = usual.Work, usual.Cursor.BalanceNode, usual.Cursor.Balance
		if accepted {
			return plan, true
		}
	}
	return r.pass(&r.out.Outlook)
}

// limited reports whether a limit has been reached, and records which.
func (r *run) limited() bool {
	switch {
	case r.out.Moves >= r.opts.MovesMax:
		r.out.Stopped = LimitMoves
	case r.opts.Expired():
		r.out.Stopped = LimitTime
	}
	return r.out.Stopped != ""
}

// planOwners grants vacant chains, and then asks for hand-overs.
func (r *run) planOwners() {
	for v := r.fork.View(); v.NodesOwn() && !r.limited(); v = r.fork.View() {
		scored := scheduler.WithOwnerScores(r.input())
		plan := scheduler.Owners(scheduler.OwnerInput{
			View: scored, Now: r.in.Now, Renewed: alive, Down: r.in.Down, Balance: true,
			Unreplicated: r.in.Unreplicated,
		})
		standings := r.stranded.silence(simcluster.IdealStandings(&v.View, r.runs))
		primaries := simcluster.PrimaryOpsWith(scored, r.runs, standings)
		ops := append(simcluster.OwnerOps(plan), primaries...)
		if len(ops) == 0 {
			return
		}
		r.fork.Apply(fsm.Batch{Now: r.in.Now, Ops: ops}) // the leader ignores refusals, too
		if r.fork.View().Revision == v.Revision {
			return
		}
		if r.active, r.owned = r.in.Now, r.in.Now; len(plan.Grants)+len(primaries) == 0 {
			return
		}
	}
}

// runs reports whether a node and its service run.
func (r *run) runs(n *placement.Node) bool { return alive(n) && !r.in.Down.On(n) }

// losses returns the operations that mark copies lost after their repair delay.
func (r *run) losses(v *fsm.View) []fsm.Body {
	if r.loss == placement.Never || r.in.Now < r.loss {
		return nil
	}
	r.loss = placement.Never
	var bodies []fsm.Body
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if alive(n) {
			return true
		}
		lost, next := reconcile.LostCopies(&v.View, n, r.in.Now)
		r.loss = reconcile.Earlier(r.loss, next)
		if lost != nil {
			bodies = append(bodies, lost)
			r.active = r.in.Now
		}
		return true
	})
	return bodies
}

// leasesEnd returns when the leases of processes that were gone at the beginning have expired.
func (r *run) leasesEnd(v *fsm.View) placement.Time { return r.began.Add(v.LeaseTTL()) }

// expiries returns the operations that end the leases of processes that are gone.
func (r *run) expiries(v *fsm.View) []fsm.Body {
	if v.Leases == nil || r.in.Now < r.leasesEnd(v) {
		return nil
	}
	var bodies []fsm.Body
	v.EachNodeLease(func(process placement.Incarnation, l placement.Lease) bool {
		if n := v.Node(l.Node); !alive(n) || n.Incarnation != process {
			bodies = append(bodies, &fsm.ExpireLease{Incarnation: process})
			r.out.OwnerChanges += l.Chains
			r.active, r.owned = r.in.Now, r.in.Now
		}
		return true
	})
	return bodies
}

// next returns the time of the next event, or Never if the cluster is at rest.
func (r *run) next() placement.Time {
	v, now := r.fork.View(), r.in.Now
	next := r.nodes.next()
	at := func(t placement.Time) {
		if t > now {
			next = reconcile.Earlier(next, t)
		}
	}
	// No timer is longer than DurationMax. After that, the scheduler only polls for something that
	// does not change in a forecast, such as a service that is down.
	if idle := now.Sub(r.active); r.wake != placement.Never && idle <= placement.DurationMax {
		at(max(r.wake, now.Add(max(idle/idleShare, step))))
	}
	at(r.loss)
	if v.RepairPause != nil {
		at(v.RepairPause.Until)
	}
	if v.NodesOwn() { // the planner of owners names no timers
		at(r.leasesEnd(v))
		at(r.owned.Add(v.Config.OwnerCooldown))
		at(v.TimersUntil())
	}
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		at(n.DrainDeadline.Add(time.Second)) // the state machine looks once a second
		if n.Eligibility == placement.NodeQuarantined && alive(n) {
			at(now.Add(time.Minute)) // it is released after some minutes
		}
		if n.Absent() {
			at(n.Absence.Until.Add(time.Second))
		}
		return true
	})
	return next
}
