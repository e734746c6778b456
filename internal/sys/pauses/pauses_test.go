package pauses

import (
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"
)

// A pause must be followed by a grace period of its own length, up to the limit, even if Go's timers have stood
// still too. A process that keeps running gets none.
func TestGrace(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		began := time.Now()
		var paused atomic.Int64
		w := NewWatch(func() time.Duration { return time.Since(began) + time.Duration(paused.Load()) }, 2*time.Second)
		time.Sleep(time.Minute)
		if got := w.Grace(); got != 0 {
			t.Errorf("before Run, the grace period is %v", got)
		}
		go w.Run(t.Context())
		for _, c := range []struct{ pause, run, want time.Duration }{
			{run: time.Minute},
			{pause: 100 * time.Millisecond},
			{pause: time.Second, want: time.Second},
			{run: 400 * time.Millisecond, want: 600 * time.Millisecond},
			{pause: time.Hour, want: 2 * time.Second},
			{pause: 300 * time.Millisecond, want: 1700 * time.Millisecond},
			{run: 1700 * time.Millisecond},
		} {
			synctest.Wait()
			paused.Add(int64(c.pause))
			time.Sleep(c.run)
			if got := w.Grace(); got != c.want {
				t.Errorf("after a pause of %v and a run of %v, %v are left, want %v", c.pause, c.run, got, c.want)
			}
		}
	})
}
