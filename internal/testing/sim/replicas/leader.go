package replicas

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/testing/sim/simleader"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
	"github.com/holdfast-cluster/holdfast/scheduler/scorer"
)

// leader is what the leader of one term knows besides the state.
type leader struct {
	*simleader.Leader
	heard      map[placement.NodeID]heard
	examiner   *verdict.Examiner
	isolated   time.Duration                 // until then, its probes reach nobody
	unanswered map[placement.Incarnation]int // probes in a row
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
	elected := w.Clock
	scorers := new(scheduler.Registry)
	scorers.Install(scorer.New())
	w.heard = map[placement.NodeID]heard{}
	w.Leader = simleader.New(reconcile.Config{
		Node:     "leader",
		Term:     w.Term,
		View:     func() *fsm.View { return w.Machine.View() },
		Clock:    func() (now, steady placement.Time) { return w.Clock, elected },
		Evidence: evidence{w},
		Registry: scorers,
		Plan:     scheduler.NewPlanner().Plan,
	}, simleader.Log{
		Commit:   w.commit,
		Late:     w.delay,
		Chance:   func(_ string, n int) bool { return w.chance(n) },
		Proposed: w.checkBlame,
	})
	w.examiner = verdict.NewExaminer(verdict.Config{Node: "leader", Servers: w.voters, Probes: w.Probes})
	w.isolated = 0
	w.unanswered = map[placement.Incarnation]int{}
}

// evidence implements [reconcile.Evidence]. A node that answers no probes does not gossip either.
type evidence struct{ *World }

func (e evidence) Gossiping() map[string]bool                      { return nil }
func (e evidence) CutOff(v *fsm.View) bool                         { return e.examiner.CutOff(v) }
func (e evidence) Facts() placement.Facts                          { return placement.Facts{} }
func (e evidence) Standings(v *placement.View) placement.Standings { return e.believed(v) }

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

// lead gives the leader a turn. It probes the nodes once a second.
func (w *World) lead() {
	if w.now%time.Second == 0 {
		w.Machine.View().Nodes.Ascend("", func(id placement.NodeID, m *placement.Node) bool {
			n := w.node(id)
			answers := n.reachable() && m.Instance == n.instance() && w.now >= w.isolated
			w.Probe(m, answers)
			w.unanswered[m.Incarnation]++
			if answers {
				w.unanswered[m.Incarnation] = 0
			}
			return true
		})
	}
	if w.Turn() && w.now%time.Second == 0 { // other passes have no news, and may not look at the probes
		w.checkSpared()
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
	op, allowed := primaries.OperatorGrant(v, c, to, standings, w.Clock)
	if !allowed.OK() || !w.mayForce(c, standings) {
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
