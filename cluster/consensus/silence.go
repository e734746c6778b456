package consensus

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// pauseThresholdDivisor sets when this process counts as paused: a timer is late by more than an eighth of the
// heartbeat timeout.
const pauseThresholdDivisor = 8

// pauseDetector records when this process was last paused or starved of CPU. Such a process hears nothing even
// from a healthy leader, and must not conclude that the leader is silent. The times are those of [Config.Elapsed].
type pauseDetector struct {
	lastPause atomic.Int64 // when a timer was last late
	timerDue  atomic.Int64 // when the current timer should fire
}

// watchLeaderSilence wakes WatchLeader when the leader's heartbeats are overdue, and records the pauses of this
// process, until ctx ends. It polls quickly only while heartbeats are missing.
func (r *Runtime) watchLeaderSilence(ctx context.Context) {
	for ctx.Err() == nil {
		s := r.server.Load()
		leaderSilence := s.leaderSilence()
		next := max(s.heartbeatTimeout/2-leaderSilence, deadLeaderCheckEvery)
		if s.raft.State() == raft.Leader || leaderSilence > 3*s.heartbeatTimeout || !r.isVoter() {
			next = s.heartbeatTimeout / 2
		} else if s.isLeaderOverdue() {
			r.leaderMissing.Notify()
		}
		r.pauseDetector.timerDue.Store(int64(r.cfg.Elapsed() + next))
		if r.timerDelay(ctx, next) > s.heartbeatTimeout/pauseThresholdDivisor {
			r.pauseDetector.lastPause.Store(int64(r.cfg.Elapsed()))
		}
	}
}

// isLeaderSilent reports whether this voter has listened for a whole heartbeat timeout, and has heard nothing
// from a leader. A voter that waits for its disk has not listened.
func (r *Runtime) isLeaderSilent(s *server) bool {
	// Read timerDue first. watchLeaderSilence writes lastPause before the next timerDue, so no pause is missed.
	due := time.Duration(r.pauseDetector.timerDue.Load())
	since := time.Duration(r.pauseDetector.lastPause.Load())
	now := r.cfg.Elapsed()
	ran := now-since >= s.heartbeatTimeout && now-due <= s.heartbeatTimeout/pauseThresholdDivisor
	busy := r.storage.Load().log.Stalled() > 0 || s.trans.incomingSnapshot.Load() != nil
	return ran && !busy && s.raft.State() != raft.Leader && s.leaderSilence() >= s.heartbeatTimeout
}

// leaderSilence returns how long ago data last arrived from a leader, including data that raft has not processed yet.
func (s *server) leaderSilence() time.Duration {
	_, leader := s.raft.LeaderWithID()
	return min(time.Since(s.raft.LastContact()), time.Since(s.streams.lastRead(leader)))
}

// isLeaderOverdue reports whether the leader has been silent for two thirds of the heartbeat timeout. The
// follower then starts to ask the other voters, so that it is already connected to them when the timeout
// passes.
func (s *server) isLeaderOverdue() bool { return s.leaderSilence() >= s.heartbeatTimeout*2/3 }
