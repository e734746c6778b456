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
	// Proposed is told of each entry of a pass when it is decided. It may be nil.
	Proposed func(fsm.Batch)
}

// Leader leads one term.
type Leader struct {
	*reconcile.Leader
	HoldPlans bool // all plans of the scheduler are late

	log      Log
	clock    reconcile.Clock
	appended *slowEntry
	inPass   bool // the last turn has ended before its pass

	doubted []placement.Incarnation // judged by entries with an unknown outcome, until a later entry is committed
	cleared []placement.Incarnation // those that were doubted until an entry of the last pass
}

// slowEntry is in the log, and not yet committed.
type slowEntry struct {
	batch  fsm.Batch
	judged []placement.Incarnation
	done   func([]fsm.Result) // nil = the leader has given up on it
}

// New returns the leader of a term that begins.
func New(cfg reconcile.Config, log Log) *Leader {
	return &Leader{Leader: reconcile.New(cfg), log: log, clock: cfg.Clock}
}

// Probe records whether a node answers now.
func (l *Leader) Probe(n *placement.Node, answers bool) {
	l.Notify()
	if answers {
		l.Probes.Succeeded(n, reconcile.Progress{CaughtUp: true})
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
		if !l.propose(p, func(results []fsm.Result, err error) { l.settle(p, results, err) }) {
			return false
		}
	}
	return true
}

// ProposePlan sends a plan to the log that was made apart from the passes. p may be nil.
func (l *Leader) ProposePlan(planning *reconcile.Planning, p *reconcile.Proposal) {
	if p != nil {
		l.Flush()
		l.propose(p, func(results []fsm.Result, _ error) { planning.Settle(p, results) })
	}
}

// propose sends an entry to the log, and reports whether it is committed. settle gets its outcome.
func (l *Leader) propose(p *reconcile.Proposal, settle func([]fsm.Result, error)) bool {
	p.Now, _ = l.clock()
	if l.log.Proposed != nil {
		l.log.Proposed(p.Batch)
	}
	// An entry that judges a process is safe only because raft commits entries in order: renewals go on once a
	// later entry is committed. Apply checks the others itself.
	anyTime := len(p.Ops) > 0 && len(judged(p.Ops)) == 0
	switch {
	case l.HoldPlans && len(p.Decisions) > 0, anyTime && l.log.Chance("plan late", 10):
		l.log.Late(p.Batch)
	case l.log.Chance("proposal lost", 40):
	case l.log.Chance("commit slow", 10):
		l.appended = &slowEntry{batch: p.Batch, judged: judged(p.Ops)}
		if !l.log.Chance("proposal timed out", 4) {
			l.appended.done = func(results []fsm.Result) { settle(results, nil) }
			return false
		}
	default:
		settle(l.log.Commit(p.Batch), nil)
		if anyTime && l.log.Chance("plan repeated", 50) {
			l.log.Late(p.Batch)
		}
		return true
	}
	settle(nil, errUnknown)
	return false
}

// Announce commits the start of a process that follows another one of node n, as package membership does.
func (l *Leader) Announce(n *placement.Node, op fsm.Op) {
	l.Flush()
	decided := l.Supersede(n.ID)
	b := fsm.Batch{Ops: []fsm.Op{op}}
	b.Now, _ = l.clock()
	old := []placement.Incarnation{n.Incarnation}
	switch {
	case l.log.Chance("announcement lost", 4):
	case l.log.Chance("announcement slow", 2):
		l.appended = &slowEntry{batch: b, judged: old}
		if !l.log.Chance("announcement timed out", 2) {
			l.appended.done = func([]fsm.Result) { decided(true) }
			return
		}
	default:
		l.log.Commit(b)
		decided(true)
		return
	}
	decided(false)
	l.doubted = append(l.doubted, old...)
}

// settle tells the leader the outcome of an entry.
func (l *Leader) settle(p *reconcile.Proposal, results []fsm.Result, err error) {
	l.Settle(p, results, err)
	if err != nil {
		l.doubted = append(l.doubted, judged(p.Ops)...)
		return
	}
	l.cleared = append(l.cleared, l.doubted...)
	l.doubted = nil
}

// JustLearned reports whether it took an entry of the last pass to learn the outcome of an earlier one about a
// process. The leader could not propose the expiry of its lease before that.
func (l *Leader) JustLearned(process placement.Incarnation) bool {
	return slices.Contains(l.cleared, process)
}

// judged returns the processes whose state or lease some operations change.
func judged(ops []fsm.Op) (processes []placement.Incarnation) {
	for _, op := range ops {
		switch body := op.Body.(type) {
		case *fsm.Observe:
			processes = append(processes, body.Incarnation)
		case *fsm.ExpireLease:
			processes = append(processes, body.Incarnation)
		}
	}
	return processes
}

// Judges reports whether an entry that changes the state or lease of a process waits for its commit.
func (l *Leader) Judges(process placement.Incarnation) bool {
	return l.appended != nil && slices.Contains(l.appended.judged, process)
}

// Flush commits the leader's slow entry, if there is one. l may be nil.
func (l *Leader) Flush() {
	if l == nil || l.appended == nil {
		return
	}
	e := l.appended
	l.appended = nil
	results := l.log.Commit(e.batch)
	if e.done != nil {
		e.done(results)
	}
}
