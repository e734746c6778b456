package consensus

import (
	"testing"
	"testing/synctest"
	"time"
)

// A server that is about to vote must get the heartbeats of a voter, even if an older report of its longest
// heartbeat arrives late.
func TestLateReportDoesNotSpareVoter(t *testing.T) {
	var trips heartbeatTracker
	trips.reset()
	trips.recordSuffrage("promoted", true)
	trips.setStandbyTimeout("promoted", true)
	trips.recordSuffrage("promoted", false) // the configuration does not have its vote yet
	trips.scheduleNext("promoted", time.Millisecond)
	if pause := trips.scheduleNext("promoted", time.Millisecond); pause > 2*time.Millisecond {
		t.Errorf("its next heartbeat is sent in %v", pause)
	}
}

// Large requests to standbys must take turns, and standbys that do not answer must not keep theirs.
func TestLargeRequestsTakeTurns(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var w bulkWindow
		waited := func() (took time.Duration, end func()) {
			began := time.Now()
			end = w.acquire(bulkRequestMinBytes, nil, nil)
			return time.Since(began), end
		}
		for range 3 * bulkInFlightMin {
			took, end := waited()
			if took > 0 {
				t.Fatalf("a request waited for %v, although all others were answered", took)
			}
			end()
		}
		var unanswered []func()
		for range bulkInFlightMin {
			_, end := waited()
			unanswered = append(unanswered, end)
		}
		took, end := waited()
		if took != bulkInFlightMaxAge {
			t.Errorf("a request waited for %v behind unanswered ones, want %v", took, bulkInFlightMaxAge)
		}
		end()
		for _, end := range unanswered {
			end() // a late answer frees no second turn, so this does not block
		}
	})
}
