package postgres

import (
	"context"
	"errors"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times for which a failover waits.
const (
	shutdownMax = 2 * time.Second // then the server is killed
	startMax    = time.Second     // then the step fails with errStarting
)

// promotingFile exists from before a promotion until its timeline is signed, or the copy follows a primary.
const promotingFile = "promoting"

// fromStartup ends a query about the process that replays WAL.
const fromStartup = " FROM pg_stat_activity WHERE backend_type = 'startup'"

// endLSN is an expression for where the data ends.
const endLSN = "CASE WHEN pg_is_in_recovery() THEN pg_last_wal_replay_lsn() ELSE pg_current_wal_flush_lsn() END"

// position reads where the data ends. An empty database is at zero, wherever its WAL ends.
func (s *server) position(ctx context.Context) (*placement.Position, error) {
	r, err := s.queryRow(ctx, "SELECT token, "+endLSN+" - '0/0' FROM holdfast.token")
	if err != nil {
		return nil, err
	}
	if r.number(0) == 0 {
		return &placement.Position{}, nil
	}
	return &placement.Position{Token: r.number(0), Offset: r.number(1)}, nil
}

// report returns the state of a standby whose data ends at a position, which may be nil. That counts only if the
// timeline history agrees: after a promotion by hand, the offset grows by WAL that no primary wrote.
func (c *controller) report(role holder.Role, at *placement.Position) (holder.CopyState, error) {
	state := holder.CopyState{Role: role}
	if at == nil && c.server.postmaster != nil && !c.server.isRunning() { // that says nothing about its data
		return state, errors.New("postgres has ended; see " + c.server.file("log"))
	}
	if at == nil {
		c.progress.replayed(c.server.replayedSegment())
		return state, nil
	}
	h, _, err := readHistory(c.server.data)
	if err != nil {
		return state, err
	}
	switch {
	case h != "" && !h.isSigned() && !exists(c.server.file(promotingFile)):
		c.warnings.event("the server was promoted by hand: the copy has no position until it is copied anew")
		state.Unproven = at
	case c.server.isGarbled():
		c.warnings.event("the replica has got WAL that it cannot replay: it has no position until it is copied anew")
		state.Unproven = at
	case at.Token != 0 && !h.has(at.Token):
		c.warnings.condition("the table holdfast.token was changed by hand: the copy has no position while it is wrong")
	default:
		state.Position = at
	}
	return state, nil
}

// seal makes the copy neither lead nor follow, and returns where its data ends. That is nil if it has no data, or
// none that is whole. While that cannot be told yet, the error is errStarting.
func (c *controller) seal(ctx context.Context) (*placement.Position, error) {
	s := c.server
	if !s.isRunning() {
		return nil, nil
	}
	if c.promoted {
		s.stop(ctx, shutdownMax)
		c.promoted = false
		c.leads = 0
		if err := s.start(ctx, ""); err != nil {
			return nil, err
		}
	}
	for !s.sealed {
		err := s.detach(ctx)
		switch {
		case errors.Is(err, errStarting):
			return nil, err
		case err != nil:
		case s.conn != nil:
			err = s.finishReplay(ctx)
		case isDamage(s.refusal):
			c.warnings.event("the data is damaged, so the copy has no position until it is copied anew: " +
				s.refusal.Error())
			return nil, nil
		default:
			err = s.finishClosed(ctx)
		}
		if err != nil {
			restarted := s.restartIfOutgrown(ctx)
			if !restarted {
				return nil, err
			}
		}
	}
	return s.locate(ctx)
}

// detach takes a standby's source away. Afterwards the adapter has a session, or the data is damaged, or the server
// is closed and has replayed all.
func (s *server) detach(ctx context.Context) error {
	ok, err := s.answers(ctx)
	if err != nil {
		return err
	}
	// Without a session, only a restart proves that no more WAL arrives.
	if !s.hasLinks(links{}) && (!ok || s.refusesSessions(ctx)) {
		if err := s.start(ctx, ""); err != nil {
			return err
		}
	}
	began := time.Now()
	err = s.until(ctx, "postgres to start", func() (bool, error) {
		ok, err := s.answers(ctx)
		switch {
		case err != nil:
			return false, err
		case ok || isDamage(s.refusal) || s.hasReplayedAll():
			return true, nil
		case time.Since(began) >= startMax:
			return false, errStarting
		}
		return false, nil
	})
	if errors.Is(err, errStarting) {
		return errStarting // the node knows it by the beginning of its text
	}
	if err != nil {
		return err
	}
	return s.link(ctx, links{})
}

// restartIfOutgrown starts a standby again if it has reached WAL that needs higher limits, and reports that.
func (s *server) restartIfOutgrown(ctx context.Context) bool {
	raised, _ := s.raiseLimits(ctx) // the next start reports an error
	return raised && s.start(ctx, "") == nil
}

// finishReplay waits until a standby without a source has replayed all its WAL. Then it is sealed, or has been
// restarted and must be sealed again.
func (s *server) finishReplay(ctx context.Context) error {
	end, err := s.replay(ctx)
	if errors.Is(err, errHeld) { // the WAL stays on the disk, and the next server replays it all
		s.warnings.event("restarted the server to seal it, because its replay was held up")
		return s.start(ctx, "")
	}
	if err != nil {
		return err
	}
	h, file, err := readHistory(s.data)
	if err != nil {
		return err
	}
	if h.isUnreached(end) {
		return s.restartWithout(ctx, file)
	}
	err = s.checkReceived(ctx, end, h.timelines(file))
	s.sealed = err == nil
	return err
}

// finishClosed is finishReplay for a closed standby that has replayed all.
func (s *server) finishClosed(ctx context.Context) error {
	found, err := s.readStored(ctx)
	if err != nil {
		return err
	}
	if found.unreached != "" {
		return s.restartWithout(ctx, found.unreached)
	}
	s.sealed = true
	return nil
}

// restartWithout restarts a standby that has followed a promotion, and got nothing of it. The timeline of that
// history file must be no ancestor of one that begins here, and its unfinished first segment may hide older WAL.
func (s *server) restartWithout(ctx context.Context, file string) error {
	s.stop(ctx, shutdownMax)
	if err := forgetTimeline(file); err != nil {
		return err
	}
	return s.start(ctx, "")
}

// replay returns the end of the WAL of a standby without a source, once it has replayed it all. The received LSN
// cannot tell: it falls back at a restart, and may be inside of a record.
func (s *server) replay(ctx context.Context) (uint64, error) {
	ctx, cancel := context.WithTimeout(ctx, answerMax)
	defer cancel()
	r, err := s.queryRow(ctx, "SELECT pid, pg_wal_replay_resume()"+fromStartup)
	if err != nil {
		return 0, err
	}
	send(int(r.number(0)), syscall.SIGHUP)
	if err := s.untilIdle(ctx); err != nil {
		return 0, err
	}
	// It also waits when a stream breaks, with WAL left. After a pause, it looks again.
	if err := s.exec(ctx, "SELECT pg_wal_replay_pause()"); err != nil {
		return 0, err
	}
	err = s.untilReplay(ctx, func() (bool, error) {
		r, err := s.queryRow(ctx, "SELECT pg_get_wal_replay_pause_state() = 'paused'")
		return err == nil && r.isTrue(0), err
	})
	if err != nil {
		return 0, err
	}
	if err := s.exec(ctx, "SELECT pg_wal_replay_resume()"); err != nil {
		return 0, err
	}
	if err := s.untilIdle(ctx); err != nil {
		return 0, err
	}
	r, err = s.queryRow(ctx, "SELECT pg_last_wal_replay_lsn() - '0/0'")
	if err != nil {
		return 0, err
	}
	return r.number(0), nil
}

// untilIdle waits until the replay finds no more WAL, and none can arrive. It fails if the replay pauses, as it
// does at WAL that needs higher limits.
func (s *server) untilIdle(ctx context.Context) error {
	return s.untilReplay(ctx, func() (bool, error) {
		r, err := s.queryRow(ctx, `SELECT pg_get_wal_replay_pause_state() = 'paused',
			wait_event = 'RecoveryRetrieveRetryInterval' AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver)`+fromStartup)
		if err != nil {
			return false, err
		}
		if r.isTrue(0) {
			return false, errors.New("it is paused")
		}
		return r.isTrue(1), nil
	})
}
