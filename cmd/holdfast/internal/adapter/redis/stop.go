package redis

import (
	"context"
	"fmt"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Stop implements [adapter.Server]. A server that cannot save goes on running, sealed: its memory may be
// the only place that has a write.
func (s *server) Stop(ctx context.Context) error {
	locking, cancel := context.WithTimeout(ctx, lockOutMax)
	_, err := s.lockOut(locking)
	cancel()
	if err != nil {
		return err
	}
	for s.holdsData() {
		err := s.shutDown(ctx)
		if err == nil {
			break
		}
		if !loads(err) || sleep.For(ctx, pollEvery) != nil { // a full sync cannot be interrupted
			return err
		}
	}
	s.Kill()
	return nil
}

// holdsData reports whether a server runs that may have more than its file.
func (s *server) holdsData() bool {
	return s.adopted && !s.killed && !s.process.ended()
}

// shutDown seals the server, marks its position, and makes it save and end.
func (s *server) shutDown(ctx context.Context) error {
	if _, err := s.inspect(ctx); err != nil {
		return err
	}
	if err := s.seal(ctx); err != nil {
		return err
	}
	v, err := s.inspect(ctx)
	if err != nil {
		return err
	}
	if err := s.writeMark(v); err != nil {
		return fmt.Errorf("cannot record the position: %w", err)
	}
	err = s.link.tell(ctx, words("SHUTDOWN SAVE NOW")) // if it succeeds, it closes the connection
	if isReply(err) {
		return fmt.Errorf("cannot save the data; see %s: %w", s.process.log, err)
	}
	select {
	case <-s.process.done:
	case <-ctx.Done():
		return fmt.Errorf("redis-server has not finished saving: %w", ctx.Err())
	}
	if s.process.err != nil {
		return s.process.failure()
	}
	return datadir.SyncDir(s.dir) // older servers sync only the file
}
