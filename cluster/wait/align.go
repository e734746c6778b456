package wait

import "time"

// Aligned returns d.
//
// Deprecated: Timers are no longer aligned with heartbeats. Use d itself.
func Aligned(d time.Duration) time.Duration { return d }

// Offset returns how far t is after the last multiple of interval on the wall clock.
//
// Deprecated: Use [time.Time.Truncate].
func Offset(t time.Time, interval time.Duration) time.Duration { return t.Sub(t.Truncate(interval)) }
