package route

import (
	"errors"
	"fmt"
	"time"
)

// ErrCannotStart is in the error of a request whose chain the workers of its pool have failed to start, as
// happens with a mistyped key.
var ErrCannotStart = errors.New("the service for this key cannot start")

const (
	// successorWait is how long a request waits for another worker, once its chain has failed to start.
	successorWait = 3 * time.Second
	// successorsMax is how often that wait begins anew. A bad chain may visit all workers of a large pool.
	successorsMax = 3
	// dropWait is longer than the leader refuses the key of a chain that it has deleted for its failures.
	dropWait = 2 * time.Second
)

// starts is what one request knows of failed starts of its chain (docs/internals/rules.md#w21).
type starts struct {
	failed  time.Time // since when it waits for another worker; zero if it knows of no failure
	token   uint64    // of the last owner that has reported one
	owners  int       // how many have
	refused time.Time // when a lookup first said that the chain was deleted for its failures
}

// refusedBy notes that the owner with this token cannot start the chain.
func (s *starts) refusedBy(token uint64) {
	if token != s.token && s.owners < successorsMax {
		s.failed = time.Now()
		s.token = token
		s.owners++
	}
}

// limit shortens the wait for an owner if the chain fails. A result of 0 or less ends the request.
func (s *starts) limit(e *entry, wait time.Duration) time.Duration {
	if e.failing && s.failed.IsZero() {
		s.failed = time.Now()
	}
	if s.failed.IsZero() {
		return wait
	}
	return min(wait, successorWait-time.Since(s.failed))
}

// dropped notes that the chain was deleted for its failures, and reports whether that ends the request. One that
// has not waited for that chain gets a new one, since the cause may have been removed in between.
func (s *starts) dropped(waited bool) bool {
	if s.refused.IsZero() {
		s.refused = time.Now()
	}
	return waited || time.Since(s.refused) >= dropWait
}

// explain adds [ErrCannotStart] to the error that ends a request, if a start has failed.
func (s *starts) explain(err error) error {
	if s.failed.IsZero() {
		return err
	}
	return fmt.Errorf("%w: %w", ErrCannotStart, err)
}
