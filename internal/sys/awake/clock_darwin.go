package awake

import (
	"time"

	"golang.org/x/sys/unix"
)

// Clock returns a clock that also runs while the machine sleeps.
func Clock() func() time.Duration {
	return func() time.Duration {
		// This is mach_continuous_time. Go's own clock is mach_absolute_time, which stops during
		// sleep, and CLOCK_MONOTONIC is derived from the time of day.
		var t unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_MONOTONIC_RAW, &t); err != nil {
			panic(err) // the clock exists since macOS 10.12
		}
		return time.Duration(t.Nano())
	}
}

// BootID returns "": only on Linux does a node recognize the present boot of its machine.
func BootID() string { return "" }
