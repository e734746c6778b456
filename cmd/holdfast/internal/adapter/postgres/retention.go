package postgres

import (
	"context"
	"errors"
	"fmt"
	"math"
	"os"
	"path/filepath"
	"time"
)

// A primary keeps WAL for its replicas with one physical slot, which the adapter advances. No replica uses the slot,
// so replicas of any release benefit, and none can hold WAL for longer than the adapter allows.
const (
	walSlot = "holdfast_wal"

	awayMax     = 30 * time.Second // for which the WAL of a replica is kept after it has disconnected
	retainEvery = 5 * time.Second  // how often an idle primary looks at its replicas
	retainBytes = 1 << 20          // a busy one looks whenever it has written so much
)

// retention is what a primary knows about the WAL that its replicas need. The zero value is that of a new primary.
type retention struct {
	needs  map[string]need // by login
	looked time.Time
	offset uint64 // where the WAL ended then
	peak   uint64 // the most bytes that were kept since the adapter last asked for a checkpoint
}

// need says that a replica needs the WAL from an offset on. The offset is 0 until the replica has told it.
type need struct {
	from  uint64
	until time.Time
}

// sender is a connection over which a replica streams, or is being filled.
type sender struct {
	login string
	from  uint64        // 0 = unknown
	fills time.Duration // for how long it has been filled; 0 if it streams
}

// oldestNeed notes what the attached replicas need, and returns the lowest offset, or end if none needs more.
func (r *retention) oldestNeed(now time.Time, logins []string, senders []sender, end uint64) uint64 {
	needs := map[string]need{}
	for _, login := range logins {
		n, known := r.needs[login]
		if !known { // it is about to connect
			n.until = now.Add(awayMax)
		}
		for _, s := range senders {
			if s.login != login {
				continue
			}
			if s.from != 0 {
				n.from = s.from
			}
			// A copy that was filled connects only after it has replayed all that was written meanwhile.
			until := now.Add(awayMax + s.fills)
			if s.fills == 0 || until.After(n.until) {
				n.until = until
			}
		}
		if now.Before(n.until) {
			end = min(end, n.from)
		} else {
			n.from = 0 // if it returns, it may be somewhere else
		}
		needs[login] = n
	}
	r.needs = needs
	return end
}

// hasReleased notes how many bytes are kept, and reports whether they are worth a checkpoint: they have halved,
// and fallen by more than the server usually has.
func (r *retention) hasReleased(kept, usual uint64) bool {
	r.peak = max(r.peak, kept)
	if kept > r.peak/2 || r.peak-kept <= usual {
		return false
	}
	r.peak = kept
	return true
}

// retainWAL keeps the WAL that the attached replicas need. end is where the WAL ends. It fails no step, since a
// replica that lacks WAL is only copied anew.
func (s *server) retainWAL(ctx context.Context, logins []string, end uint64) {
	r := &s.retention
	if time.Since(r.looked) < retainEvery && end < r.offset+retainBytes {
		return
	}
	r.looked = time.Now()
	r.offset = end
	if err := s.moveSlot(ctx, logins, end); err != nil && ctx.Err() == nil {
		s.warnings.add("cannot keep WAL for the replicas: "+err.Error(), retainEvery+conditionFor)
	}
}

// moveSlot puts the slot wal_keep_size before the slowest replica, unless the volume lacks the room. With that
// margin, a replica that returns within wal_keep_size finds the slot behind it: a slot cannot go back.
func (s *server) moveSlot(ctx context.Context, logins []string, end uint64) error {
	slot, err := s.openSlot(ctx)
	if err != nil {
		return err
	}
	senders, err := s.senders(ctx)
	if err != nil {
		return err
	}
	needed := s.retention.oldestNeed(time.Now(), logins, senders, end)
	limit := slot.limit
	if usage, err := s.machine.usage(s.home); err == nil {
		limit = min(limit, usage.Free/2) // it shrinks as this tenant or others fill the volume
	}
	limit = max(limit, slot.margin)
	oldest := end - min(limit, end)
	if needed != 0 && slot.from <= needed && needed < oldest {
		s.warnings.event("gave up WAL that a replica may need, because of the free space or max_slot_wal_keep_size")
	}
	from := max(needed-min(slot.margin, needed), oldest, slot.from)
	if from > slot.from {
		err := s.exec(ctx, fmt.Sprintf("SELECT pg_replication_slot_advance('%s', '0/0'::pg_lsn + %d)", walSlot, from))
		if err != nil {
			return err
		}
	}
	kept := end - min(from, end)
	if !s.retention.hasReleased(kept-min(slot.margin, kept), slot.usual) {
		return nil
	}
	// Only a checkpoint removes WAL, and an idle server makes none. It goes on when the statement is cancelled.
	err = s.exec(ctx, "SET LOCAL statement_timeout = '50ms'; CHECKPOINT")
	if hasCode(err, codeQueryCanceled) {
		return nil
	}
	return err
}

// slotState describes the adapter's slot. All fields are offsets or bytes.
type slotState struct {
	from   uint64 // where the WAL that it keeps begins
	margin uint64 // wal_keep_size
	limit  uint64 // max_slot_wal_keep_size
	usual  uint64 // max_wal_size
}

// openSlot returns the slot, and first creates it if it is missing or PostgreSQL has invalidated it.
func (s *server) openSlot(ctx context.Context) (slotState, error) {
	r, err := s.queryRow(ctx, `SELECT
		max(restart_lsn - '0/0') FILTER (WHERE slot_name = '`+walSlot+`' AND wal_status <> 'lost'),
		pg_size_bytes(current_setting('wal_keep_size')),
		nullif(pg_size_bytes(current_setting('max_slot_wal_keep_size')), -1),
		pg_size_bytes(current_setting('max_wal_size')),
		count(*) FILTER (WHERE slot_name <> '`+walSlot+`' AND NOT temporary) + 2
			<= current_setting('max_replication_slots')::int
		FROM pg_replication_slots`)
	if err != nil {
		return slotState{}, err
	}
	slot := slotState{from: r.number(0), margin: r.number(1), limit: r.number(2), usual: r.number(3)}
	if r[2] == "" {
		slot.limit = math.MaxUint64
	}
	hasRoom := r.isTrue(4)
	if slot.from != 0 && hasRoom {
		return slot, nil
	}
	err = s.exec(ctx, "SELECT pg_drop_replication_slot(slot_name) FROM pg_replication_slots WHERE slot_name = '"+
		walSlot+"'")
	if err != nil {
		return slotState{}, err
	}
	if !hasRoom {
		return slotState{}, errors.New("a base backup needs the last free slot: raise max_replication_slots")
	}
	r, err = s.queryRow(ctx, "SELECT lsn - '0/0' FROM pg_create_physical_replication_slot('"+walSlot+"', true)")
	if err != nil {
		return slotState{}, err
	}
	slot.from = r.number(0)
	return slot, nil
}

// senders returns the connections of replicas, of their base backups and of their rewinds. A replica needs all that
// it has not replayed: it compares that offset with the primary's oldest WAL when it connects again.
func (s *server) senders(ctx context.Context) ([]sender, error) {
	rows, err := s.query(ctx, `SELECT a.usename, coalesce(r.replay_lsn, r.flush_lsn) - '0/0',
		CASE WHEN a.application_name <> a.usename THEN ceil(extract(epoch FROM now() - a.backend_start)) END
		FROM pg_stat_activity a LEFT JOIN pg_stat_replication r USING (pid)
		WHERE a.usename NOT IN ('app', 'postgres') AND a.application_name <> 'holdfast'`)
	if err != nil {
		return nil, err
	}
	var senders []sender
	for _, r := range rows {
		fills := time.Duration(r.number(2)) * time.Second
		senders = append(senders, sender{login: r[0], from: r.number(1), fills: fills})
	}
	return senders, nil
}

// forgetRetention removes the slot from the data of a server that has ended. So no standby has it, whether or not
// it accepts a session, and nor does the data that an earlier release may find.
func (s *server) forgetRetention() {
	s.retention = retention{}
	os.RemoveAll(filepath.Join(s.data, "pg_replslot", walSlot)) // if that fails, a replica drops it like any other
}
