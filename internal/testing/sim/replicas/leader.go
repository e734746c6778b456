package replicas

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// leader is what the leader of one term knows besides the state.
type leader struct {
	copies    simcluster.Leader
	primaries primaries.Planner
	leases    *lessor.Leases
	heard     map[placement.NodeID]heard
	elected   placement.Time
}

// heard is what a process has last said about its copies.
type heard struct {
	process   placement.Incarnation
	standings []placement.Standing
}

// elect begins a term.
func (w *World) elect() {
	w.Term++
	w.Clock = w.Machine.View().Now
	w.leader = leader{
		copies: simcluster.Leader{Planner: scheduler.NewPlanner(), Scorer: scorer.New()},
		heard:  map[placement.NodeID]heard{}, elected: w.Clock,
		leases: lessor.New(lessor.Config{
			View:        func() *fsm.View { return w.Machine.View() },
			Clock:       func() (now, steady placement.Time) { return w.Clock, w.elected },
			Unreachable: func(*placement.Node) bool { return false },
		}),
	}
}

// standing implements [placement.Standings].
func (w *World) standing(chain placement.ChainID, node placement.NodeID) *placement.Standing {
	v, h := w.Machine.View(), w.heard[node]
	r, n := v.Replication(chain), v.Node(node)
	for i := range h.standings {
		if r != nil && n != nil && n.Incarnation == h.process && h.standings[i].ID == r.ID {
			return &h.standings[i]
		}
	}
	return nil
}

// lead is one turn of the leader.
func (w *World) lead() {
	for _, e := range w.leases.Expire(fsm.BatchOpsMax) {
		w.command(&fsm.ExpireLease{Incarnation: e.Incarnation})
	}
	w.leases.Decide(w.leases.TakeUndecided(), true)
	second := w.now%time.Second == 0
	if second {
		w.observe()
	}
	v := w.Machine.View()
	in := primaries.Input{
		View: &v.View, Now: w.Clock, Listening: w.elected, Standings: w.believed(&v.View),
		Renewed: func(n *placement.Node) bool { return w.leases.MayGrant(n, w.Clock, v.LeaseTTL()) },
	}
	w.propose(w.primaries.Plan(in).Ops)
	if !second {
		return
	}
	lag := w.primaries.Lag(in, nil)
	w.propose(simcluster.OwnerOps(scheduler.Owners(scheduler.OwnerInput{View: &v.View, Now: w.Clock, Renewed: in.Renewed, Balance: true, Lag: lag})))
	v = w.Machine.View()
	pass := w.copies.Input(v)
	pass.Renewed, pass.Lag = in.Renewed, lag
	w.propose(w.Proposal(w.copies.Plan(pass, v.Touched).Decisions).Ops)
}

// observe commits the time, the states of the nodes, and which copies are lost.
func (w *World) observe() {
	w.commit(fsm.Batch{})
	for _, n := range w.machines {
		v := w.Machine.View()
		m := v.Node(n.id)
		if m == nil {
			continue
		}
		state := placement.NodeDead
		if n.reachable() && m.Instance == n.instance() {
			state = placement.NodeAlive
		} else if m.State == placement.NodeAlive {
			state = placement.NodeSuspect
		}
		if state != m.State {
			w.command(&fsm.Observe{Node: n.id, Incarnation: m.Incarnation, State: state})
		}
		v.ChainsOn(n.id, func(c *placement.Chain, h *placement.Holder) bool {
			return !fsm.Due(&v.View, m, c, h) || !w.command(&fsm.MarkCopiesLost{Node: n.id, Incarnation: m.Incarnation}).OK()
		})
	}
}

// propose commits the leader's operations, now or later.
func (w *World) propose(ops []fsm.Op) {
	if len(ops) > 0 {
		w.delay(fsm.Batch{Term: w.Term, ConfigAt: w.Machine.View().ConfigGeneration, Ops: ops})
	}
}

// grant is an operator who gives a vacant chain a primary: on a node or, with "", the best one.
func (w *World) grant(id placement.ChainID, to placement.NodeID) {
	v := &w.Machine.View().View
	c := v.Chain(id)
	if c == nil {
		return
	}
	standings := w.believed(v)
	op, verdict := primaries.OperatorGrant(v, c, to, standings, w.Clock)
	if !verdict.OK() {
		return
	}
	if w.healed {
		w.checkGrant(c, op)
	}
	preview := primaries.FatesOf(v, c, op.Node, standings)
	if w.command(op).OK() {
		w.notePreview(w.Machine.View().Owner(id), preview)
		if w.chance(4) { // before it has led
			w.note("%s fails", op.Node)
			w.node(op.Node).stop()
			w.node(op.Node).suffer(off)
		}
	}
}

// believed returns the standings on which the leader acts.
func (w *World) believed(v *placement.View) placement.Standings {
	if w.Tamper != nil {
		return w.Tamper(v, w.standing)
	}
	return w.standing
}
