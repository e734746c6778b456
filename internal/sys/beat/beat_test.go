package beat

import (
	"context"
	"testing"
	"testing/synctest"
	"time"
)

// A task must wake at multiples of its interval, however long it has worked in between, and never
// wait for longer than that interval.
func TestTasksWakeOnTheBeat(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const ms = time.Millisecond
		start := time.Now()
		ctx, cancel := context.WithCancel(Start(t.Context()))
		for _, step := range []struct{ work, every, wakes time.Duration }{
			{30 * ms, 200 * ms, 200 * ms},
			{0, 200 * ms, 400 * ms},
			{450 * ms, 200 * ms, 1000 * ms},
			{1 * ms, 1000 * ms, 2000 * ms},
		} {
			time.Sleep(step.work)
			if !Wait(ctx, step.every) || time.Since(start) != step.wakes {
				t.Fatalf("%+v: it woke at %v", step, time.Since(start))
			}
		}
		cancel()
		if Wait(ctx, time.Second) {
			t.Error("Wait returned true after the end of its context")
		}
		time.Sleep(70 * ms)
		if got := time.Until(Next(t.Context(), time.Second)); got != time.Second {
			t.Errorf("without a start, the next beat is in %v, want 1s", got)
		}
	})
}
