package leader

import (
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// lastLeaderClock is the newest reading of a leader's clock that has reached this node. Every probe carries
// one, so all nodes know the cluster time while the log is idle.
type lastLeaderClock struct {
	mu         sync.Mutex
	reading    rpc.ClockReading
	receivedAt time.Duration // value of Config.Elapsed when the reading arrived
}

func (h *lastLeaderClock) get() (reading rpc.ClockReading, at time.Duration) {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.reading, h.receivedAt
}

// ReadClock returns a reading of the leader's clock, which a probe carries to [Loop.HearClock] on the probed node.
// It returns the zero value if this node does not lead.
func (l *Loop) ReadClock() rpc.ClockReading {
	t := l.currentTerm.Load()
	if t == nil {
		return rpc.ClockReading{}
	}
	return rpc.ClockReading{Term: t.term.Number, Lineage: t.lineage, Now: t.clock.read()}
}

// HearClock records a reading of a leader's clock, unless a newer one is known.
func (l *Loop) HearClock(r rpc.ClockReading) {
	l.leaderContacts.recordProbe(r.Term, time.Now())
	h := &l.lastLeaderClock
	h.mu.Lock()
	defer h.mu.Unlock()
	late := r.Term == h.reading.Term && r.Lineage == h.reading.Lineage && r.Now < h.reading.Now
	if late || r.Term < h.reading.Term {
		return
	}
	h.reading = r
	h.receivedAt = l.cfg.Elapsed()
}

// ClusterTime returns the current cluster time as well as this node knows it. It is for display, not for
// decisions. Without a leader it stands still, as all timers do.
func (l *Loop) ClusterTime(view *fsm.View) placement.Time {
	now := max(view.Now, l.Now())
	r, at := l.lastLeaderClock.get()
	if r.Term < view.Term || r.Lineage != view.Lineage {
		return now
	}
	return max(now, r.Now.Add(min(l.cfg.Elapsed()-at, clockStepMax)))
}

// clockStartTime returns the cluster time at which a new leader's clock starts. view must include all committed
// entries. The time is that of the last entry, or a later reading from the term that wrote that entry.
//
// Suppose that n1 commits an eviction at time 100 with a cooldown of 60 s, probes n2 at 102, and dies. n2 starts
// its clock at 102, however long the election took, and the cooldown still ends at 160. So a failover can prolong
// a cooldown, but not shorten it.
//
// A reading from any other term is ignored. That term's clock may have been ahead of the one that stamped the last
// entry, and a jump forward would shorten timers (docs/internals/rules.md#s13).
func (l *Loop) clockStartTime(view *fsm.View) placement.Time {
	r, _ := l.lastLeaderClock.get()
	if r.Term != view.Term || r.Lineage != view.Lineage {
		return view.Now
	}
	return max(view.Now, r.Now)
}
