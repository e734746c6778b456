package dispatch

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
)

const (
	joinEvery   = time.Second / limits.JoinsPerSecond
	joinWaitMax = time.Second // a join whose turn comes later is refused
)

// TooManyJoins is the error for a join that must be repeated later.
type TooManyJoins struct {
	*api.Problem

	RetryAfter time.Duration
}

// Unwrap returns the problem.
func (e *TooManyJoins) Unwrap() error { return e.Problem }

// joinPace limits the rate of joins, so that thousands of workers that start at once leave the servers time
// for renewals (docs/internals/rules.md#w14). Each that is refused is told another moment, so few are
// refused twice.
type joinPace struct {
	mu       sync.Mutex
	admitted time.Time // the turn of the last join that was admitted
	refused  time.Time // when the last refused one should return
}

// admit waits for the turn of a join, or refuses it.
func (p *joinPace) admit(ctx context.Context) error {
	wait, ok := p.turn(time.Now())
	if !ok {
		problem := api.NewProblem(api.Overloaded, "many workers are joining at this server: retry in %v", wait.Round(time.Second))
		return &TooManyJoins{problem, wait}
	}
	if wait > 0 {
		select {
		case <-time.After(wait):
		case <-ctx.Done(): // the caller notices that next
		}
	}
	return nil
}

func (p *joinPace) turn(now time.Time) (wait time.Duration, admitted bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	turn := later(p.admitted, now.Add(-limits.JoinBurst*joinEvery)).Add(joinEvery)
	if turn.Sub(now) <= joinWaitMax {
		p.admitted = turn
		return turn.Sub(now), true
	}
	if p.refused = later(p.refused, turn).Add(joinEvery); p.refused.Sub(now) > retryAfterMax {
		p.refused = now.Add(retryAfterMax) // some callers ignore it, and must not delay the others for ever
	}
	return p.refused.Sub(now), false
}

const retryAfterMax = 20 * time.Second

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}
