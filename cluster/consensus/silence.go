package consensus

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// A timer that is late by more than the heartbeat timeout divided by pauseDivisor shows that this process was paused.
const pauseDivisor = 8

// pauseDetector records when this process was last paused or starved of CPU. Such a process hears nothing even
// from a healthy leader, and must not conclude that the leader is silent. The times are those of [Config.Elapsed].
type pauseDetector struct {
	lastPause atomic.Int64 // when a timer was last late
	timerDue  atomic.Int64 // when the present timer should fire
}

// watchSilence wakes WatchLeader when the leader's heartbeats are overdue, and records the pauses of this process,
// until ctx ends. It polls quickly only while heartbeats are missing.
func (r *Runtime) watchSilence(ctx context.Context) {
	for ctx.Err() == nil {
		s := r.server.Load()
		leaderSilence := s.leaderSilence()
		next := max(s.heartbeat/2-leaderSilence, deadCheckEvery)
		if s.raft.State() == raft.Leader || leaderSilence > 3*s.heartbeat || !r.isVoter() {
			next = s.heartbeat / 2
		} else if s.isLeaderOverdue() {
			r.leaderMissing.Notify()
		}
		r.pauseDetector.timerDue.Store(int64(r.cfg.Elapsed() + next))
		if r.timerDelay(ctx, next) > s.heartbeat/pauseDivisor {
			r.pauseDetector.lastPause.Store(int64(r.cfg.Elapsed()))
		}
	}
}

// hearsNothing reports whether this voter has listened for a whole heartbeat timeout, and has heard nothing from a
// leader. A voter that waits for its disk has not listened.
func (r *Runtime) hearsNothing(s *server) bool {
	// Read timerDue first. watchSilence writes lastPause before the next timerDue, so no pause is missed.
	due := time.Duration(r.pauseDetector.timerDue.Load())
	since, now := time.Duration(r.pauseDetector.lastPause.Load()), r.cfg.Elapsed()
	ran := now-since >= s.heartbeat && now-due <= s.heartbeat/pauseDivisor
	busy := r.storage.Load().log.Stalled() > 0 || s.trans.installing.Load() != nil
	return ran && !busy && s.raft.State() != raft.Leader && s.leaderSilence() >= s.heartbeat
}

// leaderSilence returns how long ago data last arrived from a leader, including data that raft has not processed yet.
func (s *server) leaderSilence() time.Duration {
	_, leader := s.raft.LeaderWithID()
	return min(time.Since(s.raft.LastContact()), time.Since(s.streams.lastRead(leader)))
}

// isLeaderOverdue reports whether the leader has been silent for so long that this follower asks the other voters.
// That is before the timeout, so that the streams to them are open when their answers count.
func (s *server) isLeaderOverdue() bool { return s.leaderSilence() >= s.heartbeat*2/3 }
