package consensus

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Thresholds for detecting that the leader's log hangs.
const (
	stallAfter       = time.Second
	stallEvery       = stallAfter / 5
	stallSpeedFactor = 4 // the other voters must write this many times faster than the log has hung
)

// WatchLog hands leadership over if a write to this node's log hangs while the disks of a majority work
// (docs/internals/rules.md#s33). raft would keep sending heartbeats, and so prevent an election. If all disks
// stall, WatchLog does nothing, because an election would not help. It returns when ctx ends.
func (t *Term) WatchLog(ctx context.Context) {
	r := t.runtime
	log := r.storage.Load().log
	var asking sync.WaitGroup
	others := newLeaseVerifier(r, t.raft, t.Number)
	others.write = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() } // this node does not count
	for beat.Wait(ctx, stallEvery) {
		hung := log.Stalled()
		if hung < stallAfter {
			continue
		}
		quickly, cancel := context.WithTimeout(ctx, hung/stallSpeedFactor)
		err := others.verify(quickly, &asking) // fails once another node leads, so a new leader is not deposed
		cancel()
		if err != nil || log.Stalled() < hung {
			continue
		}
		r.log.Warn("the raft log hangs, unlike those of the other voters: asking one of them to lead", "for", hung)
		// raft learns of the next term only when the write ends, so the outcome is not known here.
		_ = t.handOver(ctx, r.successors(t.otherVoters()), t.CommitIndex())
	}
	asking.Wait()
}

// successors returns those of the voters that are best suited to lead. It first drops the voters that are slow,
// sick or stalled, and then those that are not alive or should give up their votes. It stops before a step that
// would leave no voter.
func (r *Runtime) successors(voters []raft.Server) []raft.Server {
	nodes := NodesByInstance(r.View())
	fit := slices.DeleteFunc(slices.Clone(voters), func(s raft.Server) bool {
		n := nodes[string(s.ID)]
		return n != nil && (n.Slow() || n.State == placement.NodeSick || n.Condition(placement.ConditionStalled) != nil)
	})
	if len(fit) == 0 {
		return voters
	}
	staying := slices.DeleteFunc(slices.Clone(fit), func(s raft.Server) bool {
		n := nodes[string(s.ID)]
		return n != nil && (n.WhyNoVote() != "" || n.State != placement.NodeAlive)
	})
	if len(staying) == 0 {
		return fit
	}
	return staying
}
