package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
)

// Thresholds and intervals for detecting that a node lags behind the leader. Lag is measured in time, not
// in entries, because entries vary widely in size.
const (
	behindAfter          = 3 * time.Second // a node is behind if it lacks an entry committed this long ago
	lagCheckEvery        = time.Second
	startupLagCheckEvery = 100 * time.Millisecond // replaces lagCheckEvery until the node is ready
	lagWarnAfter         = 10 * time.Second       // the leader logs a follower that lacks an entry for so long
	lagWarnEvery         = time.Minute            // how often the leader repeats that warning
)

// readiness says whether this node keeps up with the log.
type readiness struct {
	core
	catchUps *catchUpMonitor

	mu             sync.Mutex
	ready          bool
	lagDescription string
}

func (r *readiness) get() (ready bool, behind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ready, r.lagDescription
}

func (r *readiness) set(ready bool, behind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ready, r.lagDescription = ready, behind
}

// awaitCaughtUp waits until this node is not behind the leader, or ctx ends.
func (r *readiness) awaitCaughtUp(ctx context.Context) {
	for {
		_, behind := r.get()
		if behind == "" || !wait.Sleep(ctx, startupLagCheckEvery) {
			return
		}
	}
}

// commitBacklog lists the commit indexes that a node has not reached yet, oldest first.
type commitBacklog []pendingIndex

// pendingIndex is a commit index that a node has not reached yet.
type pendingIndex struct {
	index      uint64
	knownSince time.Time
}

// commitBacklogMax limits the length of a commitBacklog. While the backlog is full, new commit indexes are
// recorded late, so their age is underestimated.
const commitBacklogMax = 1024

// update adds the current commit index, and drops the indexes that the node has reached. It returns the age
// of the oldest remaining index, or 0 if none remains.
func (b *commitBacklog) update(committed uint64, reached func(index uint64) bool) time.Duration {
	if n := len(*b); n == 0 || n < commitBacklogMax && (*b)[n-1].index < committed {
		*b = append(*b, pendingIndex{committed, time.Now()})
	}
	for len(*b) > 0 && reached((*b)[0].index) {
		*b = (*b)[1:]
	}
	if len(*b) == 0 {
		return 0
	}
	return time.Since((*b)[0].knownSince)
}

// watchOwnLag compares the local state with the leader's commit index until ctx ends.
func (r *readiness) watchOwnLag(ctx context.Context) error {
	var pending commitBacklog
	var ready, late bool
	var compared [2]uint64 // the committed and applied indexes at the last check
	for every := startupLagCheckEvery; beat.Wait(ctx, every); {
		committed, applied := r.consensus.Committed(), r.consensus.View().Index
		indexes := [2]uint64{committed, applied}
		if ready && len(pending) == 0 && indexes == compared {
			continue // nothing has changed, and comparing again might read the log
		}
		compared = indexes
		age, wasLate := pending.update(committed, r.consensus.HasApplied), late
		late = age >= behindAfter
		ready = ready || r.hasAppliedRegistration()
		behind := ""
		if late || !ready && len(pending) > 0 {
			behind = fmt.Sprintf("the node is %v behind the leader: it has applied the log up to index %d of %d", age.Round(time.Second), applied, committed)
			behind += r.catchUps.describeOwnProgress()
		}
		r.set(ready, behind)
		switch {
		case late && !wasLate:
			r.log.Warn("this node is behind the leader, and not ready until it has caught up",
				"applied", applied, "committed", committed)
		case wasLate && !late:
			r.log.Info("this node has caught up with the leader", "applied", applied)
		}
		if ready {
			every = lagCheckEvery
		}
	}
	return nil
}

// hasAppliedRegistration reports whether this node has applied the entry that registered this process, and so
// every entry that was committed before the process started. Reaching the leader's commit index does not
// prove that: the first request from the leader may be the retry of an old one, with an old commit index.
func (r *readiness) hasAppliedRegistration() bool {
	self, own := r.consensus.View().Node(r.id), r.member.Incarnation()
	return own != 0 && self != nil && self.Incarnation == own
}

// followerLag is what the leader knows about a follower that answers its probes.
type followerLag struct {
	pending  commitBacklog
	warnedAt time.Time // when it was last logged as behind; zero while it keeps up
}

// watchFollowers records and logs the followers that answer this leader but do not catch up, until ctx ends.
func (t *catchUpMonitor) watchFollowers(ctx context.Context) error {
	lags := map[string]followerLag{} // by instance
	for beat.Wait(ctx, lagCheckEvery) {
		before := lags
		lags = map[string]followerLag{}
		if !t.consensus.IsLeader() {
			t.laggingByProbe.Store(nil)
			continue
		}
		var lagging []CatchUp
		committed := t.consensus.Committed()
		for _, p := range raftPeers(t.consensus, t.leader) {
			if !p.Known || p.Leader || p.Answered >= lagWarnAfter { // the health checks report silent followers
				continue
			}
			lag := before[p.Instance]
			// Subtract the time since the follower's last answer, because it may have caught up since.
			age := lag.pending.update(committed, func(index uint64) bool { return p.Match >= index }) - p.Answered
			noSnapshot := t.consensus.LacksSnapshotFor(p.Match)
			switch {
			case noSnapshot: // do not blame the follower: the leader cannot read its own snapshot
			case age >= lagWarnAfter && time.Since(lag.warnedAt) >= lagWarnEvery:
				lag.warnedAt = time.Now()
				t.log.Warn("a follower does not keep up with the log: check its link and its disk",
					"follower", p.Node, "behind", age.Round(time.Second), "index", p.Match, "committed", committed)
			case age < behindAfter && !lag.warnedAt.IsZero():
				lag.warnedAt = time.Time{}
				t.log.Info("a follower has caught up", "follower", p.Node, "index", p.Match)
			}
			lags[p.Instance] = lag
			if age >= behindAfter || noSnapshot {
				entries := committed - min(p.Match, committed)
				lagging = append(lagging, CatchUp{Node: p.Node, Instance: p.Instance, Entries: entries})
			}
		}
		t.laggingByProbe.Store(&lagging)
	}
	return nil
}
