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
	logStallThreshold  = time.Second
	logStallCheckEvery = logStallThreshold / 5
	stallSpeedFactor   = 4 // the other voters must finish a write in a quarter of the stall's duration
)

// WatchLog hands leadership over if a write to this node's log hangs while the disks of a majority work
// (docs/internals/rules.md#s33). raft would keep sending heartbeats, and so prevent an election. If all disks
// stall, WatchLog does nothing, because an election would not help. It returns when ctx ends.
func (t *Term) WatchLog(ctx context.Context) {
	r := t.runtime
	log := r.storage.Load().log
	var asking sync.WaitGroup
	others := newLeaseVerifier(r, t.raft, t.Number)
	others.writeOwnDisk = func(ctx context.Context) error { <-ctx.Done(); return ctx.Err() } // this node does not count
	for beat.Wait(ctx, logStallCheckEvery) {
		hung := log.Stalled()
		if hung < logStallThreshold {
			continue
		}
		quickly, cancel := context.WithTimeout(ctx, hung/stallSpeedFactor)
		err := others.askMajority(quickly, &asking) // fails once another node leads, so a new leader is not deposed
		cancel()
		if err != nil || log.Stalled() < hung {
			continue
		}
		r.log.Warn("the raft log hangs, unlike those of the other voters: asking one of them to lead", "for", hung)
		// raft learns of the next term only when the write ends, so the outcome is not known here.
		_ = t.handOver(ctx, r.preferredSuccessors(t.otherVoters()), t.CommitIndex())
	}
	asking.Wait()
}

// preferredSuccessors returns the voters that are best suited to lead. A first filter drops those that are
// slow, sick or stalled. A second drops those that are not alive or should give up their votes. If a filter
// would leave no voter, its input is returned.
func (r *Runtime) preferredSuccessors(voters []raft.Server) []raft.Server {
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
