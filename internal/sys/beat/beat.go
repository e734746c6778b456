// Package beat lets the periodic tasks of a node run at the same moments. Waking an idle process
// costs more than most of these tasks do, so tasks that share a wake-up are almost free.
//
// A beat is a multiple of an interval after a start, which a context carries. Each node has its own
// start, so that the nodes of a cluster do not all work at once. Everything is safe for concurrent use.
package beat

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

type startKey struct{}

// Start returns a context whose beats count from now.
func Start(ctx context.Context) context.Context {
	return context.WithValue(ctx, startKey{}, time.Now())
}

// After returns the first multiple of every since start that is later than t. t must not be before start.
func After(start, t time.Time, every time.Duration) time.Time {
	return t.Add(every - t.Sub(start)%every)
}

// Next returns the next beat, which is at most every from now. If ctx has no start, it is exactly that.
func Next(ctx context.Context, every time.Duration) time.Time {
	now := time.Now()
	start, ok := ctx.Value(startKey{}).(time.Time)
	if !ok {
		start = now
	}
	return After(start, now, every)
}

// Wait waits for the next beat and returns true. If ctx ends first, it returns false.
func Wait(ctx context.Context, every time.Duration) bool {
	return sleep.For(ctx, time.Until(Next(ctx, every))) == nil
}
