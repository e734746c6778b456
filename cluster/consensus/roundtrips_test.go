package consensus

import (
	"testing"
	"testing/synctest"
	"time"

	"github.com/hashicorp/raft"
)

// Heartbeats to servers that have joined at different times must be due at the same moment, and none
// later than an interval after the one before.
func TestHeartbeatsAreDueTogether(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		const interval = 150 * time.Millisecond
		var trips heartbeatTracker
		trips.reset()
		servers := []raft.ServerID{"a", "b", "c"}
		for _, id := range servers {
			if pause := trips.scheduleNext(id, interval); pause != 0 {
				t.Errorf("the first heartbeat to %s waits for %v", id, pause)
			}
			time.Sleep(40 * time.Millisecond)
		}
		for _, id := range servers {
			if pause := trips.scheduleNext(id, interval); pause != 30*time.Millisecond {
				t.Errorf("the second heartbeat to %s waits for %v, want 30ms", id, pause)
			}
		}
	})
}
