package postgres

import (
	"context"
	"errors"
	"os"
	"path/filepath"
)

// This file finds the damage that no session shows.

// garbledFile exists in the data of a replica that has confirmed WAL which it cannot replay. So it goes with them.
const garbledFile = "holdfast_garbled"

// missingFile names a file without which no server starts, or returns "". A server that runs needs some of them
// only at its next checkpoint.
func (s *server) missingFile() string {
	for _, name := range []string{"PG_VERSION", "global/pg_control", "pg_xact", "pg_wal"} {
		if _, err := os.Stat(filepath.Join(s.data, name)); errors.Is(err, os.ErrNotExist) {
			return name
		}
	}
	return ""
}

// historyFile is the timeline history that a primary has signed.
type historyFile struct {
	path string
	text history
}

// keepHistory writes the history of a primary again if somebody has deleted it. No replica can follow without it.
func (s *server) keepHistory() error {
	if exists(s.signed.path) {
		return nil
	}
	s.warnings.event("wrote the timeline history again: never delete files in pg_wal")
	return replaceFile(s.signed.path, string(s.signed.text), true)
}

func (s *server) isGarbled() bool { return exists(filepath.Join(s.data, garbledFile)) }

// checkReceived marks the data as garbled if a standby has received a whole record beyond the end of its replay. A
// replica confirms bytes without reading them, and a primary whose WAL files were deleted can send zeros. Commits
// that the replica has confirmed are then only on that primary (docs/internals/rules.md#r6).
func (s *server) checkReceived(ctx context.Context, replayed uint64, timelines []timeline) error {
	state, err := s.readReplay(ctx)
	if err != nil || state.received <= replayed {
		return err
	}
	reader, err := s.newWALReader(ctx, timelines)
	if err != nil {
		return err
	}
	needed, err := reader.neededFor(replayed)
	if err != nil || needed > state.received {
		return err
	}
	return replaceFile(filepath.Join(s.data, garbledFile), "", true)
}
