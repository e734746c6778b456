package leader

import (
	"testing"
	"testing/synctest"
	"time"
)

// Time must count less while the process waits for a processor, and not at all while a pass waits for a commit.
func TestWatchCountsWorkingTime(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		lag := func() time.Duration { return 3 * starvedLag }
		term := &leadership{Config: &Config{Lag: lag}, watchdog: new(watchdog)}
		go term.watch(t.Context(), t.Context().Done())
		term.watchdog.nodes.wait()
		term.watchdog.pools.wait()
		term.watchdog.scored.wait()
		time.Sleep(time.Hour) // of simulated time, as below; a pass that waits never stalls
		term.watchdog.nodes.step()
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
