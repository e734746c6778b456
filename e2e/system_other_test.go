//go:build e2e && !linux

package e2e

import (
	"testing"

	"golang.org/x/sys/unix"
)

// bootClock is the clock that also runs while the machine sleeps.
const bootClock = unix.CLOCK_MONOTONIC_RAW

// mount skips the test.
func mount(t *testing.T, _, _ string) { t.Skip("only Linux has tmpfs") }
