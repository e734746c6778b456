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

// Times for a leader whose log hangs.
const (
	stallAfter = time.Second
	stallEvery = stallAfter / 5
	stallShare = 4 // the other disks must write within this part of the time that the log has hung
)

// WatchLog gives up the lead if a write to this node's log hangs, while the disks of a majority work
// (docs/internals/rules.md#s33). raft would send heartbeats meanwhile, and so prevent an election. If all
// disks stall, an election would not help. It returns when ctx ends.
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
		quickly, cancel := context.WithTimeout(ctx, hung/stallShare)
		err := others.verify(quickly, &asking) // fails once another node leads, so that one is left alone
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

// successors returns the voters that are not slow and not failing, or all if there is none. Of these,
// it prefers live ones that are not about to hand over their votes.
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
