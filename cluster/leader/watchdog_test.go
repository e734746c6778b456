package leader

import (
	"testing"
	"testing/synctest"
	"time"
)

// The watchdog must count time more slowly while the process is short of CPU, and not at all while
// a round waits for a commit.
func TestWatchCountsWorkingTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lag := func() time.Duration { return 3 * cpuStarvationLag }
		term := &leadership{Config: &Config{Lag: lag}, watchdog: new(watchdog)}
		go term.runWatchdog(t.Context(), t.Context().Done())
		term.watchdog.mainLoop.markWaiting()
		term.watchdog.poolLoop.markWaiting()
		term.watchdog.scorerLoop.markWaiting()
		time.Sleep(time.Hour) // of simulated time, as below; a round that waits never stalls
		term.watchdog.mainLoop.markProgress()
		time.Sleep(4*stallAfter - time.Second)
		if why := term.watchdog.whyStalled(); why != "" {
			t.Fatalf("too early: %s", why)
		}
		time.Sleep(2 * time.Second)
		if term.watchdog.whyStalled() == "" {
			t.Error("a starved pass never stalls")
		}
	})
}
