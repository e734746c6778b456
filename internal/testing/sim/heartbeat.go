package sim

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file lets the real rules of package tuning choose the heartbeat timeout, and checks their choice against
// the disks of the voters (docs/internals/rules.md#s17).

// margin is the longest heartbeat that voters with usual disks ask for.
const margin = 600 * time.Millisecond

// tuner is what the leader of one term knows about the heartbeat.
type tuner struct {
	rule    tuning.Rule
	running time.Duration // with which it was elected
	lease   time.Duration // the setting in the last round

	rounds int
	needed placement.Time // when the fastest majority last had a slow disk
	calm   placement.Time // since when all voters have answered, and needed less; 0 = they have not
}

// poll is what the voters have answered in one round.
type poll struct{ fast, slow, missing int }

func (p poll) voters() int { return p.fast + p.slow + p.missing }

// needsSlow reports whether no majority can do without a slow disk.
func (p poll) needsSlow() bool { return p.slow > 0 && 2*p.fast <= p.voters() }

func (w *World) newTuner() tuner {
	v := w.Machine.View()
	t := tuner{running: tuning.Step(v.Heartbeat.Timeout), lease: v.Config.LeaseTTL}
	if w.chance("election needs a longer heartbeat", 8) {
		t.running = tuning.Above(t.running)
	}
	return t
}

// tuneHeartbeat asks the voters, and commits the heartbeat that they need.
func (w *World) tuneHeartbeat(t *tuner) {
	v := w.Machine.View()
	if lease := v.Config.LeaseTTL; lease != t.lease {
		t.rule.Hurry = lease < t.lease
		t.lease = lease
	}
	votes, p := w.askVoters(t.lease)
	agreed := v.Heartbeat
	t.rule.Patience = w.patience.Observe(w.Elapsed(), agreed.Timeout)
	votes = tuning.Majority(votes, p.voters())
	next, why := t.rule.Next(w.Clock, agreed.Timeout, t.running, agreed.Since, votes, p.missing > 0)
	w.checkHeartbeat(t, p, agreed, next)
	if next != agreed.Timeout {
		w.note("heartbeat %v: %s", next, why)
		w.commitVerdicts([]fsm.Op{{Actor: "leader", Reason: why, Body: &fsm.SetHeartbeat{Timeout: next}}})
	}
}

func (w *World) askVoters(lease time.Duration) (votes []tuning.Vote, p poll) {
	for _, s := range w.servers {
		n := w.instance(s.Instance)
		if !s.Votes {
			continue
		}
		if !w.answers(n) {
			p.missing++
			continue
		}
		measured := tuning.Measurements{Write: usualTime}
		if n.slowDisk || w.allSlow {
			measured.Write = slowTime
			p.slow++
		} else {
			p.fast++
		}
		votes = append(votes, tuning.Vote{Node: n.id, Report: measured.Report().AtLeast(lease)})
	}
	return votes, p
}

// checkHeartbeat checks that the heartbeat rises at once and only for a need, and falls after a quiet time.
func (w *World) checkHeartbeat(t *tuner, p poll, agreed placement.Heartbeat, next time.Duration) {
	t.rounds++
	if p.needsSlow() {
		t.needed = w.Clock
	}
	if p.needsSlow() || p.missing > 0 || agreed.Timeout <= margin {
		t.calm = 0
	} else if t.calm == 0 {
		t.calm = w.Clock
	}
	switch {
	case p.needsSlow() && next < 10*slowTime:
		w.failf("heartbeat: it is %v, although the majority needs a slow disk: %+v", next, p)
	case t.rounds == 1 && t.running > max(agreed.Timeout, margin) && !p.needsSlow():
		w.Verdicts["heartbeat of the election kept"]++
		if next != t.running {
			w.failf("heartbeat: it is %v, although the election took %v", next, t.running)
		}
	case next > max(agreed.Timeout, margin):
		w.Verdicts["heartbeat rises"]++
		if !p.needsSlow() {
			w.failf("heartbeat: it rises to %v, although the majority needs no slow disk: %+v", next, p)
		}
	case next < agreed.Timeout && agreed.Timeout > margin:
		w.Verdicts["heartbeat falls"]++
		if quiet := w.Clock.Sub(max(t.needed, agreed.Since)); quiet < 10*time.Second || p.missing > 0 {
			w.failf("heartbeat: it falls to %v after a quiet time of %v: %+v", next, quiet, p)
		}
	case t.calm != 0 && w.Clock.Sub(max(t.calm, agreed.Since)) > t.rule.Patience:
		w.failf("heartbeat: it stays %v, although nobody has needed that for %v", next, w.Clock.Sub(t.calm))
	case p.slow > 0 && next <= margin:
		w.Verdicts["slow minority ignored"]++
	}
	if next != agreed.Timeout { // if the entry is lost, the quiet time begins again
		t.calm = 0
	}
}
