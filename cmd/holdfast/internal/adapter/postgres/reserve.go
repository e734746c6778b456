package postgres

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// A copy sets space aside, and gives it up in two halves when the volume is full. The first lets the tenant go on.
// Clients may use that up, so the second is only for a seal or a promotion.
// A replica that waits for room confirms no writes, and the primary may have to keep WAL for it.
const (
	reserveBytes = 6 << 20
	neededBytes  = 2 << 20 // to start a server, to seal it and to promote it
)

// hasRoom reports whether the volume has so many bytes free, or does not tell.
func (s *server) hasRoom(bytes uint64) bool {
	usage, err := s.machine.usage(s.home)
	return err != nil || usage.Free >= bytes
}

// keepReserve sets space aside, if there is plenty.
func (s *server) keepReserve() {
	path := s.file("reserve")
	info, err := os.Stat(path)
	if (err == nil && info.Size() == reserveBytes) || !s.hasRoom(4*reserveBytes) {
		return
	}
	file, err := os.Create(path)
	if err != nil {
		return // the next step tries again
	}
	block := make([]byte, 64<<10)
	for written := 0; written < reserveBytes && err == nil; written += len(block) {
		_, err = file.Write(block)
	}
	if errors.Join(err, file.Close()) != nil {
		os.Remove(path)
	}
}

// useReserve gives up one half of that space, if the volume is full.
func (s *server) useReserve() {
	if s.hasRoom(neededBytes) {
		return
	}
	path := s.file("reserve")
	if info, err := os.Stat(path); err != nil || info.Size() <= reserveBytes/2 {
		os.Remove(path)
		return
	}
	_ = os.Truncate(path, reserveBytes/2) // the write that needs the space reports an error
}

// mayReceive reports whether a replica could still be sealed after WAL has filled its volume.
func (s *server) mayReceive() bool { return exists(s.file("reserve")) || s.hasRoom(reserveBytes) }

// removeArchived removes from a full volume the archived WAL that the next checkpoint would remove. That checkpoint
// may never come: a standby must first receive one, for which it has no room, and an idle primary makes none.
// It removes a limited number at a time, because the step may be urgent.
func (s *server) removeArchived(ctx context.Context) error {
	if s.hasRoom(64 << 20) { // from there on, the node no longer counts the volume as full
		return nil
	}
	rows, err := s.query(ctx, `WITH needed AS (SELECT greatest(0, least(
			(SELECT redo_lsn - '0/0' FROM pg_control_checkpoint()),
			(SELECT min(restart_lsn) - '0/0' FROM pg_replication_slots),
			`+endLSN+` - '0/0' - pg_size_bytes(current_setting('wal_keep_size'))))::bigint AS lsn)
		SELECT left(name, 24) FROM pg_ls_archive_statusdir(), needed, pg_control_init()
		WHERE name ~ '^[0-9A-F]{24}\.done$' AND lower(substr(name, 9, 16)) COLLATE "C" <
			lpad(to_hex(lsn >> 32), 8, '0') || lpad(to_hex((lsn & 4294967295) / bytes_per_wal_segment), 8, '0')
		ORDER BY name LIMIT 256`)
	if err != nil {
		return err
	}
	wal := filepath.Join(s.data, "pg_wal")
	for _, segment := range rows {
		// The segment goes first: without its status, it would be archived again.
		if err := os.RemoveAll(filepath.Join(wal, segment[0])); err != nil {
			return err
		}
		os.Remove(filepath.Join(wal, "archive_status", segment[0]+".done"))
	}
	return nil
}
