package wait

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
)

// step is the interval between two heartbeats at the shortest heartbeat timeout.
const step = tuning.Shortest / tuning.HeartbeatsSent

// Aligned returns d, extended by less than 40 ms so that it ends when a leader with the shortest
// heartbeat sends one. Periodic work waits for aligned times, because waking an idle process costs
// more than most of that work. Followers gain only if their wall clock agrees with the leader's.
// That clock only chooses the extension, so it may jump.
func Aligned(d time.Duration) time.Duration {
	return d + (step-Offset(time.Now().Add(d), step))%step
}

// Offset returns how far t is after the last multiple of interval on the wall clock.
func Offset(t time.Time, interval time.Duration) time.Duration { return t.Sub(t.Truncate(interval)) }
