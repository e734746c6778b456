package replicas

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/verdict"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file has the faults and checks of [Options].Voting.

// oldProcess runs beside its successor, as if the volume had moved to another machine. It only renews its lease.
type oldProcess struct {
	lessor.Renewal
	lease time.Duration // until then, its primaries may serve
}

func (w *World) votingFaults() []fault {
	return []fault{
		{"leader isolated", 8, func(*node) { w.isolated = w.now + time.Duration(1+w.rng.IntN(40))*step }},
		{"old process lingers", 8, func(n *node) {
			if process := n.incarnation(w.Machine.View()); process != 0 {
				renewal := lessor.Renewal{Node: n.id, Incarnation: process}
				w.lingering = append(w.lingering, &oldProcess{renewal, n.lease})
				n.stop()
			}
		}},
	}
}

// voters returns the raft configuration.
func (w *World) voters() []verdict.Server {
	list := []verdict.Server{{Instance: "leader", Votes: true}}
	for _, n := range w.nodes[:2] {
		list = append(list, verdict.Server{Instance: n.instance(), Votes: w.Voting})
	}
	return list
}

// alone reports whether neither of the other voters has answered the leader's last probe.
func (w *World) alone() bool {
	return w.Voting && !slices.ContainsFunc(w.nodes[:2], func(n *node) bool {
		m := w.Machine.View().Node(n.id)
		return m == nil || m.Instance != n.instance() || w.unanswered[m.Incarnation] == 0
	})
}

// checkBlame checks that a leader which is alone blames nobody for less than three probes. That would end the
// renewals of primaries which are well.
func (w *World) checkBlame(b fsm.Batch) {
	for _, op := range b.Ops {
		o, ok := op.Body.(*fsm.Observe)
		if ok && o.State != placement.NodeAlive && w.alone() && w.unanswered[o.Incarnation] < 3 {
			w.fail("cut-off: a leader that reaches no majority calls node %s %s", o.Node, o.State)
		}
	}
}

// checkSpared checks after a pass that only a leader which is alone still calls a silent node alive.
func (w *World) checkSpared() {
	w.Machine.View().Nodes.Ascend("", func(id placement.NodeID, m *placement.Node) bool {
		switch {
		case m.State != placement.NodeAlive || w.unanswered[m.Incarnation] == 0:
		case w.alone():
			w.Counts["silent node spared"]++
		default:
			w.fail("cut-off: the leader reaches a majority, and still calls the silent node %s alive", id)
		}
		return true
	})
}

// supersede announces a process that follows another one on the same disk, and reports whether that is the case.
func (n *node) supersede(a *fsm.Announce) bool {
	w := n.w
	if !w.Voting {
		return false
	}
	w.Flush() // it may be the last attempt
	m := w.Machine.View().Node(n.id)
	if m == nil || m.Instance != n.instance() {
		return false
	}
	if m.Process != n.name() {
		w.Announce(m, fsm.Op{Actor: "sim", Reason: "sim", Body: a})
	}
	return true
}

// renewOld lets the old processes renew their leases. Each ends once its successor is known and its lease is over.
func (w *World) renewOld() {
	if w.leaderless() {
		return
	}
	w.lingering = slices.DeleteFunc(w.lingering, func(old *oldProcess) bool {
		m := w.Machine.View().Node(old.Node)
		return (m == nil || m.Incarnation != old.Incarnation) && w.now >= old.lease
	})
	for _, old := range w.lingering {
		ttl, err := w.Leases.Record(old.Renewal)
		switch undecided := w.Judges(old.Incarnation); {
		case err == nil && undecided:
			w.fail("one-serves: node %s is renewed while an entry about it is undecided", old.Node)
		case err == nil:
			old.lease = w.now + ttl*9/10 - step
		case undecided:
			w.Counts["old process refused"]++
		}
	}
}

// checkExpiry checks that no old process relies on a lease that an operation has ended.
func (w *World) checkExpiry(body fsm.Body) {
	expiry, ok := body.(*fsm.ExpireLease)
	for _, old := range w.lingering {
		if ok && old.Incarnation == expiry.Incarnation && w.now < old.lease {
			w.fail("one-serves: the lease of node %s expires %v before its end", old.Node, old.lease-w.now)
		}
	}
}
