package guard_test

import (
	"runtime"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// try runs work that makes one call, and reports whether it has gone on after that.
func try(t *testing.T, g *guard.Guard, install uint64, call func()) (wentOn *atomic.Bool, err error) {
	wentOn = new(atomic.Bool)
	in := scheduler.Input{Scorer: &scheduler.Custom{}, Watch: &scoring.Watch{Install: install}}
	err = g.Try(t.Context(), in, guard.Patience{Call: guard.LateAfter}, func(in scheduler.Input) {
		in.Watch.Do(scoring.Call{Method: "Score", Chain: "a", Node: "n1"}, call)
		wentOn.Store(true)
	})
	return wentOn, err
}

// A scorer that never returns must cost a bounded number of goroutines, however often it is needed. Work that was
// given up must not go on when its call returns. The scorer is asked again then, and a new one at once.
func TestHungCallsAreBounded(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var g guard.Guard
		var calls atomic.Int32
		release := make(chan struct{})
		hang := func() {
			calls.Add(1)
			<-release
		}
		first, err := try(t, &g, 1, hang)
		if err == nil || err.Error() != "Score(a, n1) has not returned within 2s" || g.Trouble(1) == nil {
			t.Fatalf("got %v, and the trouble %v", err, g.Trouble(1))
		}
		for range 3600 {
			time.Sleep(time.Second) // simulated time
			if _, err := try(t, &g, 1, hang); err == nil {
				t.Fatal("no error")
			}
		}
		if got := calls.Load(); got != 8 {
			t.Errorf("%d calls hang after an hour, want 8", got)
		}
		close(release)
		synctest.Wait()
		if first.Load() {
			t.Error("the work went on after it was given up")
		}
		if _, err := try(t, &g, 1, hang); err != nil || g.Trouble(1) != nil {
			t.Errorf("after the calls have returned: %v, %v", err, g.Trouble(1))
		}

		release = make(chan struct{})
		defer close(release)
		_, _ = try(t, &g, 1, hang)
		if _, err := try(t, &g, 2, func() {}); err != nil {
			t.Errorf("a new scorer: %v", err)
		}
	})
}

// A scorer that ends its goroutine, as t.Fatal does, must give an error, and not a result.
func TestCallEndsItsGoroutine(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		_, err := try(t, new(guard.Guard), 1, runtime.Goexit)
		if err == nil || !strings.Contains(err.Error(), "Score(a, n1) has ended its goroutine") {
			t.Errorf("got %v", err)
		}
	})
}
