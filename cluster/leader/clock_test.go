package leader

import (
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The leader's clock must follow the monotonic clock in steps of at most 2 s, and report
// when it discards time.
func TestLeaderClock(t *testing.T) {
	at := time.Duration(0)
	c := newClock(func() time.Duration { return at }, placement.Time(100*time.Second))
	for _, step := range []struct{ elapse, want, steady time.Duration }{
		{0, 100 * time.Second, 0},
		{500 * time.Millisecond, 100500 * time.Millisecond, 500 * time.Millisecond},
		{2 * time.Second, 102500 * time.Millisecond, 2500 * time.Millisecond},
		{10 * time.Minute, 104500 * time.Millisecond, 0},
		{-time.Second, 104500 * time.Millisecond, 0}, // never goes back
		{time.Second, 105500 * time.Millisecond, time.Second},
	} {
		at += step.elapse
		now, steady := c.readWithLastPause()
		if time.Duration(now) != step.want || now.Sub(steady) != step.steady {
			t.Errorf("after %v more: got %v, steady for %v; want %v, %v",
				step.elapse, time.Duration(now), now.Sub(steady), step.want, step.steady)
		}
	}
}
