//go:build e2e

package e2e

import "golang.org/x/sys/unix"

// bootClock is the clock that also runs while the machine sleeps.
const bootClock = unix.CLOCK_BOOTTIME
