package awake

import (
	"os"
	"strings"
	"time"

	"golang.org/x/sys/unix"
)

// Clock returns a clock that also runs while the machine sleeps.
func Clock() func() time.Duration {
	return func() time.Duration {
		var t unix.Timespec
		if err := unix.ClockGettime(unix.CLOCK_BOOTTIME, &t); err != nil {
			panic(err) // the clock exists since Linux 2.6.39
		}
		return time.Duration(t.Nano())
	}
}

// BootID returns the id of the present boot of the machine, or "".
func BootID() string {
	id, err := os.ReadFile("/proc/sys/kernel/random/boot_id")
	if err != nil {
		return ""
	}
	return strings.TrimSpace(string(id))
}
