// Package simleader drives the real leader's pass in a simulation, over a log with faults: an entry may be
// slow, lost, late or repeated, and its outcome unknown. It starts no goroutine.
package simleader

import (
	"errors"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/placement"
)

var errUnknown = errors.New("the outcome is unknown")

// Log is a simulation's log.
type Log struct {
	// Commit applies an entry. Like every other way into the log, it must call [Leader.Flush] first.
	Commit func(fsm.Batch) []fsm.Result
	// Late applies an entry at any later time, in any term, or never.
	Late func(fsm.Batch)
	// Chance is true about once in n calls. It counts the fault, if that has a name.
	Chance func(fault string, n int) bool
}

// Leader leads one term.
type Leader struct {
	*reconcile.Leader
	HoldPlans bool // all plans of the scheduler are late

	log      Log
	clock    reconcile.Clock
	appended *reconcile.Proposal // in the log, and not yet committed
	awaited  bool                // the leader has not given up on appended
	inPass   bool                // the last turn has ended before its pass

	doubted []fsm.Op // of entries with an unknown outcome, until a later entry is committed
	cleared []fsm.Op // those that were doubted until an entry of the last pass
}

// New returns the leader of a term that begins.
func New(cfg reconcile.Config, log Log) *Leader {
	return &Leader{Leader: reconcile.New(cfg), log: log, clock: cfg.Clock}
}

// Probe records whether a node answers now.
func (l *Leader) Probe(n *placement.Node, answers bool) {
	l.Notify()
	if answers {
		l.Probes.Succeeded(n, reconcile.Progress{})
		return
	}
	now, _ := l.clock()
	l.Probes.Failed(n, now, "it does not answer", true)
}

// Turn lets the leader work until a whole pass has ended, or a fault interrupts it. It reports whether the
// pass has ended.
func (l *Leader) Turn() bool {
	if l.appended != nil && l.log.Chance("", 2) {
		return false
	}
	l.Flush()
	if l.inPass && !l.finishPass() {
		return false
	}
	l.cleared = nil
	l.inPass = !l.finishPass()
	return !l.inPass
}

func (l *Leader) finishPass() bool {
	for p := l.Next(); p != nil; p = l.Next() {
		if !l.propose(p) {
			return false
		}
	}
	return true
}

// propose sends an entry to the log, and reports whether it is committed.
func (l *Leader) propose(p *reconcile.Proposal) bool {
	p.Now, _ = l.clock()
	anyTime := len(p.Ops) > 0 && !slices.ContainsFunc(p.Ops, reliesOnOrder)
	switch {
	case l.HoldPlans && len(p.Decisions) > 0, anyTime && l.log.Chance("plan late", 10):
		l.log.Late(p.Batch)
	case l.log.Chance("proposal lost", 40):
	case l.log.Chance("commit slow", 10):
		l.appended = p
		l.awaited = !l.log.Chance("proposal timed out", 4)
		if l.awaited {
			return false
		}
	default:
		l.settle(p, l.log.Commit(p.Batch), nil)
		if anyTime && l.log.Chance("plan repeated", 50) {
			l.log.Late(p.Batch)
		}
		return true
	}
	l.settle(p, nil, errUnknown)
	return false
}

// settle tells the leader the outcome of an entry.
func (l *Leader) settle(p *reconcile.Proposal, results []fsm.Result, err error) {
	l.Settle(p, results, err)
	if err != nil {
		l.doubted = append(l.doubted, p.Ops...)
		return
	}
	l.cleared = append(l.cleared, l.doubted...)
	l.doubted = nil
}

// JustLearned reports whether it took an entry of the last pass to learn the outcome of an earlier one about a
// process. The leader could not propose the expiry of its lease before that.
func (l *Leader) JustLearned(process placement.Incarnation) bool {
	return slices.ContainsFunc(l.cleared, func(op fsm.Op) bool { return judged(op) == process })
}

// judged returns the process whose state or lease an operation changes, or 0.
func judged(op fsm.Op) placement.Incarnation {
	switch body := op.Body.(type) {
	case *fsm.Observe:
		return body.Incarnation
	case *fsm.ExpireLease:
		return body.Incarnation
	}
	return 0
}

// reliesOnOrder reports whether an operation is safe only because raft commits entries in order: renewals go on
// once a later entry is committed. Apply checks the others itself.
func reliesOnOrder(op fsm.Op) bool { return judged(op) != 0 }

// Judges reports whether an entry that changes the state or lease of a process waits for its commit.
func (l *Leader) Judges(process placement.Incarnation) bool {
	about := func(op fsm.Op) bool { return judged(op) == process }
	return l.appended != nil && slices.ContainsFunc(l.appended.Ops, about)
}

// Flush commits the leader's slow entry, if there is one. l may be nil.
func (l *Leader) Flush() {
	if l == nil || l.appended == nil {
		return
	}
	p := l.appended
	l.appended = nil
	results := l.log.Commit(p.Batch)
	if l.awaited {
		l.settle(p, results, nil)
	}
}
