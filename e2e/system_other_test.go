//go:build e2e && !linux

package e2e

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bootClock is the clock that also runs while the machine sleeps.
const bootClock = unix.CLOCK_MONOTONIC_RAW

// diesWithTest returns the attributes of a process. Only Linux can kill it when the test crashes.
func diesWithTest() *syscall.SysProcAttr { return new(syscall.SysProcAttr) }
