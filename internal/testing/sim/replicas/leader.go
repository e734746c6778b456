package replicas

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/primaries"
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
		View: &v.View, Now: w.Clock, Listening: w.elected, Standings: w.standing,
		Renewed: func(n *placement.Node) bool { return w.leases.MayGrant(n, w.Clock, v.LeaseTTL()) },
	}
	if w.Tamper != nil {
		in.Standings = w.Tamper(&v.View, in.Standings)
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
	for _, n := range w.nodes {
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

// grant is an operator who gives a vacant chain a primary.
func (w *World) grant(c *placement.Chain) {
	op, verdict := primaries.OperatorGrant(&w.Machine.View().View, c, "", w.standing, w.Clock)
	if !verdict.OK() {
		return
	}
	if w.healed {
		w.checkGrant(c, op)
	}
	w.command(op)
}
