package consensus

import (
	"context"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// Times for detecting a dead leader, as fractions of the heartbeat.
const (
	dialShare = 15 // between two dials of the leader's port
	turnShare = 20 // half the time between the starts of two candidates, so that they do not split the vote
)

// WatchLeader detects that the leader's process has died, so that the election need not
// wait for the heartbeat timeout. It returns when ctx ends.
//
// When a process dies, its streams end and its port refuses connections. Neither is proof
// on its own: a network may cut streams, and a busy host is slow to accept. A false alarm
// only shortens the heartbeat timeout to one lease, for one election round.
func (r *Runtime) WatchLeader(ctx context.Context) error {
	for ctx.Err() == nil {
		disconnected, s := r.disconnects.Next(), r.server.Load()
		if leader := s.disconnectedLeader(); leader != "" {
			r.electEarly(ctx, s, leader)
		}
		select {
		case <-disconnected:
		case <-ctx.Done():
		}
	}
	return nil
}

// disconnectedLeader returns the leader of this follower if no stream from it is open, or else "".
func (s *server) disconnectedLeader() raft.ServerID {
	if _, leader := s.raft.LeaderWithID(); s.raft.State() == raft.Follower && s.streams.from(leader) == 0 {
		return leader
	}
	return ""
}

// electEarly shortens this follower's heartbeat timeout to the lease for one round, if
// the leader has left its port and has been silent for a lease.
func (r *Runtime) electEarly(ctx context.Context, s *server, leader raft.ServerID) {
	began, lease := time.Now(), tuning.Lease(s.heartbeat)
	silent := func() bool {
		return s.disconnectedLeader() == leader && s.raft.LastContact().Before(began) && r.server.Load() == s
	}
	turn, votes := r.turn(leader)
	dialing, cancel := context.WithTimeout(ctx, lease)
	defer cancel()
	for votes && !r.cfg.Port.Gone(dialing, r.Target(string(leader))) {
		if !silent() || !wait.Sleep(dialing, s.heartbeat/dialShare) {
			return
		}
	}
	if !votes || !wait.Sleep(ctx, time.Until(began.Add(lease))+time.Duration(turn)*s.heartbeat/turnShare) || !silent() {
		return
	}
	timeout := func(d time.Duration) error {
		return s.reload(func(c *raft.ReloadableConfig) { c.HeartbeatTimeout, c.ElectionTimeout = d, d })
	}
	r.log.Info("the leader's process has ended: starting an election early", "leader", leader, "after", time.Since(began))
	if err := timeout(lease); err != nil {
		r.log.Warn("cannot shorten the heartbeat timeout for an election", "error", err)
		return
	}
	r.awaitRound(ctx, s, leader)
	if err := timeout(s.heartbeat); err != nil {
		r.log.Warn("cannot reset the heartbeat timeout", "error", err)
	}
}

// awaitRound waits for one heartbeat, in which a successor of the dead leader is elected. It returns
// early if that one disconnects, too: its port must be tried before its process has restarted.
func (r *Runtime) awaitRound(ctx context.Context, s *server, dead raft.ServerID) {
	ctx, cancel := context.WithTimeout(ctx, s.heartbeat)
	defer cancel()
	for {
		disconnected := r.disconnects.Next()
		if leader := s.disconnectedLeader(); leader != "" && leader != dead {
			return
		}
		select {
		case <-disconnected:
		case <-ctx.Done():
			return
		}
	}
}

// turn returns when this voter starts an election after the leader's death, in half turns;
// votes is false if it is not a voter. The first few start at once: they are no majority
// together, but must have given up the leader before another candidate asks for their votes.
// The last of them waits for half a turn. The leader may have restarted, and votes, too: with
// it they are a majority, so all of them would stand for election and split the vote.
func (r *Runtime) turn(leader raft.ServerID) (turn int, votes bool) {
	servers, before := r.votingServers(), 0
	for _, s := range servers {
		switch string(s.ID) {
		case r.Instance():
			if before > 0 && before+1 == len(servers)/2 {
				return 1, true
			}
			return 2 * max(before+1-len(servers)/2, 0), true
		case string(leader):
		default:
			before++
		}
	}
	return 0, false
}
