package postgres

import (
	"context"
	"errors"
	"os"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	stuckMax   = time.Minute            // a server that neither answers nor replays for so long is copied anew
	retryDelay = 500 * time.Millisecond // for each failed job, since a backup costs the primary a checkpoint
)

// follow carries out the step of a replica.
func (c *controller) follow(ctx context.Context, step holder.Step) (holder.CopyState, error) {
	if c.failsUnder != step.Token {
		c.failsUnder = step.Token
		c.failures = 0
	}
	if c.follows != step.Token {
		if _, err := c.seal(ctx); err != nil {
			return holder.CopyState{}, err
		}
		c.follows = step.Token
	}
	failure := c.collectJob()
	at, streams, err := c.observe(ctx)
	if err != nil {
		return holder.CopyState{}, err
	}
	if c.server.conn != nil {
		c.server.dropIdleSlots(ctx)
	}
	switch {
	case streams:
		c.failures = 0
	case c.job != nil:
	case c.server.mayReceive():
		delay := time.Duration(min(c.failures, 10)) * retryDelay
		c.startJob(func(ctx context.Context) error {
			if err := c.pause(ctx, delay); err != nil {
				return err
			}
			return c.catchUp(ctx, step)
		})
	default:
		c.warnings.condition("the volume is full: the replica waits for room")
	}
	if failure != nil {
		return holder.CopyState{}, failure
	}
	state, err := c.report(holder.RoleReplica, at)
	if state.Position == nil || c.server.conn == nil { // a closed standby does not tell what it has applied
		return state, err
	}
	state.Applied = new(at.Offset)
	if at.Token != 0 { // an empty database stays at zero
		state.Position.Offset, err = c.server.backlogEnd(ctx, at.Offset)
	}
	return state, err
}

// observe returns where the data of a replica ends, if it can tell, and whether it streams. It keeps the replay
// going.
func (c *controller) observe(ctx context.Context) (at *placement.Position, streams bool, err error) {
	s := c.server
	at, err = s.locate(ctx)
	if err != nil || at == nil {
		return nil, false, err
	}
	if s.conn == nil {
		return at, s.titled(streamingTitle) != 0, nil
	}
	r, err := s.queryRow(ctx, `SELECT pg_get_wal_replay_pause_state() <> 'not paused',
		EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status = 'streaming'),
		EXISTS (SELECT FROM pg_stat_wal_receiver WHERE latest_end_lsn > pg_last_wal_replay_lsn())`)
	if err != nil {
		return nil, false, err
	}
	if r.isTrue(2) {
		c.progress.replayed(at.Offset)
	}
	if !r.isTrue(0) || c.job.isRunning() {
		return at, r.isTrue(1), nil
	}
	restarted := s.restartIfOutgrown(ctx)
	if restarted {
		c.log.Info("restarted the replica, because the primary has higher limits")
		at, err = c.seal(ctx)
		return at, false, err
	}
	c.warnings.event("resumed the replay, which somebody had paused")
	return at, r.isTrue(1), s.exec(ctx, "SELECT pg_wal_replay_resume()")
}

// catchUp is the job that makes the copy stream from the primary, but never onto WAL that the primary lacks.
func (c *controller) catchUp(ctx context.Context, step holder.Step) error {
	s := c.server
	if err := c.awaitStart(ctx); err != nil {
		return err
	}
	var p *primary
	err := c.unlocked(ctx, func() (err error) {
		p, err = c.askPrimary(ctx, step)
		return err
	})
	if err != nil {
		return err
	}
	at, err := c.positionFor(ctx, p)
	if err != nil {
		return err
	}
	if at != nil && !s.isGarbled() {
		h, file, err := readHistory(s.data)
		if err != nil {
			return err
		}
		fork, ok := h.sharedWith(p.history)
		switch {
		case !ok || min(at.Offset, fork) < p.oldest:
		case at.Offset == fork:
			return s.streamFromFork(ctx, p, h.timelines(file), fork)
		case at.Offset < fork:
			return s.stream(ctx, links{source: p.source()})
		default:
			c.log.Info("rewinding, because the primary lacks the copy's last writes")
			err := c.rewind(ctx, p)
			if err == nil || ctx.Err() != nil {
				return err
			}
			c.log.Warn("cannot rewind", "error", err)
		}
	}
	if !s.isRunning() && s.missingFile() == "" {
		if err := s.start(ctx, ""); err != nil {
			return err
		}
	}
	if _, err := c.awaitSeal(ctx); err != nil { // it must confirm nothing that the backup lacks
		return err
	}
	c.log.Info("copying the primary")
	return c.backUp(ctx, p)
}

// streamFromFork connects a standby whose data ends where the primary's history leaves its timeline. If an unfinished
// record follows and fills the segment, it first erases that. The standby would wait for the rest for ever.
func (s *server) streamFromFork(ctx context.Context, p *primary, timelines []timeline, fork uint64) error {
	r, err := s.newWALReader(ctx, timelines)
	if err != nil {
		return err
	}
	segment, offset := fork/r.segmentLen, fork%r.segmentLen
	needed, err := r.neededFor(fork)
	if err != nil || needed/r.segmentLen == segment {
		return s.stream(ctx, links{source: p.source()})
	}
	file, err := os.OpenFile(r.path(timelines[len(timelines)-1].id, segment), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer file.Close()
	if _, err := file.WriteAt(make([]byte, r.segmentLen-offset), int64(offset)); err != nil {
		return err
	}
	return s.start(ctx, p.source())
}

// positionFor returns where the data ends, or nil. Only WAL of this primary can arrive afterwards.
func (c *controller) positionFor(ctx context.Context, p *primary) (*placement.Position, error) {
	if c.server.hasLinks(links{source: p.source()}) {
		return c.server.locate(ctx)
	}
	return c.awaitSeal(ctx)
}

// awaitSeal seals the copy for the job, however long its server takes to start.
func (c *controller) awaitSeal(ctx context.Context) (*placement.Position, error) {
	for {
		at, err := c.seal(ctx)
		if !errors.Is(err, errStarting) {
			return at, err
		}
		if err := c.pause(ctx, retryDelay); err != nil {
			return nil, err
		}
	}
}

// awaitStart waits for a server that has a source and no position yet, for as long as its replay advances.
func (c *controller) awaitStart(ctx context.Context) error {
	s := c.server
	if !s.isRunning() || s.links.source == "" {
		return nil
	}
	seen := c.progress.count.Load()
	for advanced := time.Now(); time.Since(advanced) < stuckMax; {
		if at, err := s.locate(ctx); at != nil || err != nil {
			return err
		}
		if err := c.pause(ctx, 200*time.Millisecond); err != nil {
			return err
		}
		if !s.isRunning() { // the next step starts it, perhaps with higher limits
			return errors.New("postgres has ended; see " + s.file("log"))
		}
		if now := c.progress.count.Load(); now != seen {
			seen = now
			advanced = time.Now()
		}
	}
	return nil
}
