package cluster

import (
	"context"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
)

// Thresholds and intervals for detecting that a node lags behind the leader. Entries differ too much in
// size for their number to say how far behind a node is, so time decides.
const (
	behindAfter  = 3 * time.Second // a node is behind if it lacks an entry committed this long ago
	compareEvery = time.Second
	compareEarly = 100 * time.Millisecond // replaces compareEvery until the node is ready
	lagWarnAfter = 10 * time.Second       // the leader logs a follower that lacks an entry for so long
	lagWarnEvery = time.Minute            // how often the leader repeats that warning
)

// readiness says whether this node keeps up with the log.
type readiness struct {
	core
	catchUps *catchUps

	mu     sync.Mutex
	ready  bool
	behind string
}

func (r *readiness) get() (ready bool, behind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.ready, r.behind
}

func (r *readiness) set(ready bool, behind string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.ready, r.behind = ready, behind
}

// awaitCaughtUp waits until this node is not behind the leader, or ctx ends.
func (r *readiness) awaitCaughtUp(ctx context.Context) {
	for {
		_, behind := r.get()
		if behind == "" || !wait.Sleep(ctx, compareEarly) {
			return
		}
	}
}

// backlog lists the commit indexes that a node has not reached yet, oldest first.
type backlog []pendingIndex

// pendingIndex is a commit index, and since when it has been known.
type pendingIndex struct {
	index uint64
	since time.Time
}

// backlogMax limits the length of a backlog. Indexes that do not fit are added later, which understates their age.
const backlogMax = 1024

// update adds the present commit index and drops those that the node has reached. It returns for how
// long the oldest remaining one has been known, or 0.
func (b *backlog) update(committed uint64, reached func(index uint64) bool) time.Duration {
	if n := len(*b); n == 0 || n < backlogMax && (*b)[n-1].index < committed {
		*b = append(*b, pendingIndex{committed, time.Now()})
	}
	for len(*b) > 0 && reached((*b)[0].index) {
		*b = (*b)[1:]
	}
	if len(*b) == 0 {
		return 0
	}
	return time.Since((*b)[0].since)
}

// watch compares the local state with the leader's commit index until ctx ends.
func (r *readiness) watch(ctx context.Context) error {
	var pending backlog
	var ready, late bool
	var compared [2]uint64 // the indexes of the last comparison
	for every := compareEarly; beat.Wait(ctx, every); {
		committed, applied := r.consensus.Committed(), r.consensus.View().Index
		indexes := [2]uint64{committed, applied}
		if ready && len(pending) == 0 && indexes == compared {
			continue // nothing has changed, and comparing again might read the log
		}
		compared = indexes
		age, wasLate := pending.update(committed, r.consensus.HasApplied), late
		late = age >= behindAfter
		ready = ready || r.hasAppliedOwnStart()
		behind := ""
		if late || !ready && len(pending) > 0 {
			behind = fmt.Sprintf("the node is %v behind the leader: it has applied the log up to index %d of %d", age.Round(time.Second), applied, committed)
			behind += r.catchUps.ownProgress()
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
			every = compareEvery
		}
	}
	return nil
}

// hasAppliedOwnStart reports whether this node has applied the entry that registered this process, and so
// every entry that was committed before the process started. Reaching the leader's commit index does not
// prove that: the first request from the leader may be the retry of an old one, with an old commit index.
func (r *readiness) hasAppliedOwnStart() bool {
	self, own := r.consensus.View().Node(r.id), r.member.Incarnation()
	return own != 0 && self != nil && self.Incarnation == own
}

// followerLag is what the leader knows about a follower that answers its probes.
type followerLag struct {
	pending backlog
	logged  time.Time // when it was last logged as behind; zero while it keeps up
}

// watchFollowers records and logs the followers that answer this leader but do not catch up, until ctx ends.
func (t *catchUps) watchFollowers(ctx context.Context) error {
	lags := map[string]followerLag{} // by instance
	for beat.Wait(ctx, compareEvery) {
		before := lags
		lags = map[string]followerLag{}
		if !t.consensus.IsLeader() {
			t.lagging.Store(nil)
			continue
		}
		var lagging []CatchUp
		committed := t.consensus.Committed()
		for _, p := range raftPeers(t.consensus, t.leader) {
			if !p.Known || p.Leader || p.Answered >= lagWarnAfter { // the health checks report silent followers
				continue
			}
			lag := before[p.Instance]
			// The age is as of the follower's last answer.
			age := lag.pending.update(committed, func(index uint64) bool { return p.Match >= index }) - p.Answered
			noSnapshot := t.consensus.LacksSnapshotFor(p.Match)
			switch {
			case noSnapshot: // the fault is the leader's
			case age >= lagWarnAfter && time.Since(lag.logged) >= lagWarnEvery:
				lag.logged = time.Now()
				t.log.Warn("a follower does not keep up with the log: check its link and its disk",
					"follower", p.Node, "behind", age.Round(time.Second), "index", p.Match, "committed", committed)
			case age < behindAfter && !lag.logged.IsZero():
				lag.logged = time.Time{}
				t.log.Info("a follower has caught up", "follower", p.Node, "index", p.Match)
			}
			lags[p.Instance] = lag
			if age >= behindAfter || noSnapshot {
				entries := committed - min(p.Match, committed)
				lagging = append(lagging, CatchUp{Node: p.Node, Instance: p.Instance, Entries: entries})
			}
		}
		t.lagging.Store(&lagging)
	}
	return nil
}
