package route

import (
	"errors"
	"fmt"
	"time"
)

// ErrCannotStart is in the error of a request whose chain the workers of its pool have failed to start. Only a
// chain that has never worked ends a request before its wait is over, as happens with a mistyped key. That error
// also has a Problem with the code cannot-start.
var ErrCannotStart = errors.New("the service for this key cannot start")

// dropWait is longer than the leader refuses the key of a chain that it has deleted for its failures.
const dropWait = 2 * time.Second

// starts is what one request knows of failed starts of its chain (docs/internals/rules.md#w21).
type starts struct {
	failed  bool      // a worker or the map has reported one
	refused time.Time // when a lookup first said that the chain was deleted for its failures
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
	if !s.failed {
		return err
	}
	return fmt.Errorf("%w: %w", ErrCannotStart, err)
}
