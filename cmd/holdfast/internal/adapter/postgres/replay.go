package postgres

import (
	"context"
	"errors"
	"time"
)

// heldMax is how long a seal waits for a replay that is held up. Then the server is restarted.
const heldMax = time.Second

var errHeld = errors.New("it is held up")

// replayState is what the process that replays WAL does.
type replayState struct {
	replayed uint64 // LSN
	received uint64 // LSN that is on the disk; it may be inside of a record, and falls back at a restart
	held     bool   // a signal has stopped it, or it waits for a session
	inKernel bool   // it waits for its disk, which no restart changes
}

// readReplay looks at the replay of a standby. One that computes, or waits for more WAL, is not held.
func (s *server) readReplay(ctx context.Context) (replayState, error) {
	r, err := s.queryRow(ctx, `SELECT pid, pg_last_wal_replay_lsn() - '0/0', pg_last_wal_receive_lsn() - '0/0',
		wait_event_type IN ('Lock', 'BufferPin') OR wait_event LIKE 'RecoveryConflict%'`+fromStartup)
	if err != nil {
		return replayState{}, err
	}
	state := readProcess(int(r.number(0))).state
	return replayState{
		replayed: r.number(1),
		received: r.number(2),
		held:     r.isTrue(3) || state == "T" || state == "t",
		inKernel: state == "D",
	}, nil
}

// backlogEnd returns the end of the received WAL if the replay cannot go on at the offset applied, and else that
// offset. The received LSN alone would also count a record of which only a part has arrived.
func (s *server) backlogEnd(ctx context.Context, applied uint64) (uint64, error) {
	r, err := s.readReplay(ctx)
	if err != nil {
		return 0, err
	}
	if r.replayed == applied && (r.held || r.inKernel) {
		return max(applied, r.received), nil
	}
	return applied, nil
}

// untilReplay waits for a condition of the replay. It fails with errHeld if that is held at one LSN for heldMax.
func (s *server) untilReplay(ctx context.Context, done func() (bool, error)) error {
	var last uint64
	advanced := time.Now()
	return s.until(ctx, "the replay", func() (bool, error) {
		if ok, err := done(); ok || err != nil {
			return ok, err
		}
		r, err := s.readReplay(ctx)
		if err != nil {
			return false, err
		}
		if !r.held || r.replayed != last {
			last = r.replayed
			advanced = time.Now()
		} else if time.Since(advanced) >= heldMax {
			return false, errHeld
		}
		return false, nil
	})
}
