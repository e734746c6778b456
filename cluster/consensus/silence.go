package consensus

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// pauseShare is the part of the heartbeat timeout by which a late timer shows that this process did not run.
const pauseShare = 8

// hearing says whether this process has been running. One that was paused, or gets too little of the processor, has
// heard nothing although its leader may have sent all along. The times are those of [Config.Elapsed].
type hearing struct {
	since atomic.Int64 // when a timer was last late
	due   atomic.Int64 // when the present timer should fire
}

// listen tells WatchLeader of a leader that is overdue, and notes the pauses of this process, until ctx ends. It
// looks often only while heartbeats are missing.
func (r *Runtime) listen(ctx context.Context) {
	for ctx.Err() == nil {
		s := r.server.Load()
		unheard := s.unheard()
		next := max(s.heartbeat/2-unheard, deadCheckEvery)
		if s.raft.State() == raft.Leader || unheard > 3*s.heartbeat || !r.isVoter() {
			next = s.heartbeat / 2
		} else if s.overdue() {
			r.misses.Notify()
		}
		r.hearing.due.Store(int64(r.cfg.Elapsed() + next))
		if r.timerDelay(ctx, next) > s.heartbeat/pauseShare {
			r.hearing.since.Store(int64(r.cfg.Elapsed()))
		}
	}
}

// hearsNothing reports whether this voter has listened for a whole heartbeat timeout, and has heard nothing from a
// leader. A voter that waits for its disk has not listened.
func (r *Runtime) hearsNothing(s *server) bool {
	due := time.Duration(r.hearing.due.Load()) // before since, which listen sets first
	since, now := time.Duration(r.hearing.since.Load()), r.cfg.Elapsed()
	ran := now-since >= s.heartbeat && now-due <= s.heartbeat/pauseShare
	busy := r.storage.Load().log.Stalled() > 0 || s.trans.installing.Load() != nil
	return ran && !busy && s.raft.State() != raft.Leader && s.unheard() >= s.heartbeat
}

// unheard returns for how long nothing has come from a leader. Bytes that raft has not seen yet count, too.
func (s *server) unheard() time.Duration {
	_, leader := s.raft.LeaderWithID()
	return min(time.Since(s.raft.LastContact()), time.Since(s.streams.lastRead(leader)))
}

// overdue reports whether the leader has been silent for so long that this follower asks the other voters.
// That is before the timeout, so that the streams to them are open when their answers count.
func (s *server) overdue() bool { return s.unheard() >= s.heartbeat*2/3 }
