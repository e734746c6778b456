package pools

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/leases"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the real leader.
const (
	proposeTimeout = 10 * time.Second
	clockGapMax    = 2 * time.Second // its clock discards the rest of a longer pause
)

// leader is the leader of one term. It calls the real rules as package cluster/leader does, and time may
// pass between any two of its steps. It goes on for a while after it was deposed.
type leader struct {
	process
	term    uint64
	steward leases.Steward
	lessor  *lessor.Leases // decides when longer leases have ended
	last    *fsm.View      // its state when it was deposed; nil = it leads
	notices time.Duration  // when it learns that it was deposed, and ends

	rate         float64
	base, steady placement.Time // its clock showed base at the true time since
	since        time.Duration

	pending []*proposal   // in its log, and not committed yet
	stalled time.Duration // nothing is committed before

	scorerHangs time.Duration // until then, the scorer gives no answer
}

// proposal is an entry on its way through the log.
type proposal struct {
	batch fsm.Batch
	done  func([]fsm.Result) // gets nil if the outcome is unknown; nil = it was called
}

func (p *proposal) finish(results []fsm.Result) {
	if done := p.done; done != nil {
		p.done = nil
		done(results)
	}
}

// elect begins a term. Cluster time goes on from the last entry.
func (w *World) elect() {
	w.log.Term++
	now := w.state().Now
	l := &leader{process: process{w: w}, term: w.log.Term, rate: w.clockRate(), base: now, steady: now, since: w.now}
	l.steward = leases.New(leases.Config{Actor: "leader", View: l.view, Clock: l.clock, Scorer: l.scorer})
	l.lessor = lessor.New(lessor.Config{View: l.view, Clock: l.clock, Unreachable: func(*placement.Node) bool { return false }})
	w.leader = l
	w.note("term %d begins, with a clock of rate %v", l.term, l.rate)
	w.commit(fsm.Batch{Now: now})
	l.pass()
	l.settleLeases()
	if w.Scoring != Unscored {
		l.score()
	}
}

// depose ends the present term. Some of the leader's entries are committed nevertheless.
func (w *World) depose() {
	l := w.leader
	l.last = w.state()
	for _, p := range l.pending[:w.rng.IntN(len(l.pending)+1)] {
		w.commit(p.batch)
	}
	w.leader, l.pending, l.notices = nil, nil, w.now+w.aWhile()
}

func (l *leader) view() *fsm.View {
	if l.last != nil {
		return l.last
	}
	return l.w.state()
}

func (l *leader) clock() (now, steady placement.Time) {
	return l.base.Add(time.Duration(float64(l.w.now-l.since) * l.rate)), l.steady
}

// pause stops the leader's process, unless it is stopped already.
func (l *leader) pause(d time.Duration) {
	if l.w.now < l.resume {
		return
	}
	if l.resume = l.w.now + d; d > clockGapMax {
		now, _ := l.clock()
		l.base, l.steady, l.since = now.Add(clockGapMax), now.Add(clockGapMax), l.resume
	}
}

// soon does the next step of a goroutine, which now and then is not scheduled for long.
func (l *leader) soon(do func()) {
	w := l.w
	if !w.healed && w.flaky > 0 && w.oneIn(10*w.flaky) {
		w.Faults["leader's step late"]++
		l.after(w.aWhile(), do)
		return
	}
	l.after(w.upTo(2*time.Millisecond), do)
}

// propose appends an entry to the log. It may be committed after the proposer has given up.
func (l *leader) propose(b fsm.Batch, done func([]fsm.Result)) {
	p := &proposal{b, done}
	l.soon(func() {
		l.after(proposeTimeout, func() { p.finish(nil) })
		if l.last != nil {
			return
		}
		p.batch.Now, _ = l.clock()
		if l.pending = append(l.pending, p); len(l.pending) == 1 {
			l.commitNext()
		}
	})
}

func (l *leader) commitNext() {
	l.after(max(l.stalled-l.w.now, 0)+l.w.upTo(10*time.Millisecond), func() {
		if l.last != nil {
			return
		}
		p := l.pending[0]
		results := l.w.commit(p.batch)
		if l.pending = l.pending[1:]; len(l.pending) > 0 {
			l.commitNext()
		}
		l.soon(func() { p.finish(results) })
	})
}

// commitRound proposes and settles the operations of a round. Pools are small, so they fit one entry.
func (l *leader) commitRound(r *leases.Round, term uint64, then func(known bool)) {
	if len(r.Ops) == 0 {
		then(true)
		return
	}
	l.propose(fsm.Batch{Term: term, Ops: r.Ops}, func(results []fsm.Result) {
		l.steward.Settle(r, results)
		then(results != nil)
	})
}

// pass is the loop of passes.
func (l *leader) pass() {
	if l.ended = l.last != nil && l.w.now >= l.notices; l.ended {
		return
	}
	r, _ := l.steward.Pass()
	next := leases.PassEvery
	if len(r.Ops) > 0 {
		next /= 10
	}
	l.commitRound(r, l.term, func(bool) { l.after(next, l.pass) })
}

// settleLeases is the loop that records that only leases of the present length are left.
func (l *leader) settleLeases() {
	if v := l.view(); l.lessor.Settled(v) {
		op := fsm.Op{Actor: "leader", Body: &fsm.SettleLeases{TTL: v.LeaseTTL()}}
		l.propose(fsm.Batch{Term: l.term, ConfigAt: v.ConfigGeneration, Ops: []fsm.Op{op}}, func([]fsm.Result) {})
	}
	l.after(time.Second, l.settleLeases)
}

// sync answers a server's batch, or calls done with nil.
func (l *leader) sync(b sessions.Batch, done func(*sessions.Answer)) {
	r := l.steward.Record(b)
	l.commitRound(r, 0, func(known bool) {
		l.soon(func() {
			if !known || l.last != nil { // a majority does not confirm its term
				done(nil)
				return
			}
			confirmed := l.view()
			l.soon(func() {
				answer, _ := l.steward.Answer(r, confirmed)
				done(&answer)
			})
		})
	})
}
