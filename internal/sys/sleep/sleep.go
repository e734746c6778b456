// Package sleep waits for a time, unless a context ends first. It has no state.
package sleep

import (
	"context"
	"math/rand/v2"
	"time"
)

// For waits for d. If ctx ends first, it returns the error of ctx.
func For(ctx context.Context, d time.Duration) error {
	timer := time.NewTimer(d)
	defer timer.Stop()
	select {
	case <-timer.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

// Backoff returns how long to wait after a number of consecutive failures: 50 ms,
// doubling up to about 5 s, with jitter so that nodes do not retry at the same time.
func Backoff(failures int) time.Duration {
	pause := min(50*time.Millisecond<<min(failures-1, 7), 5*time.Second)
	return pause/2 + rand.N(pause)
}
