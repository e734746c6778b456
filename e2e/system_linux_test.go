//go:build e2e

package e2e

import (
	"syscall"

	"golang.org/x/sys/unix"
)

// bootClock is the clock that also runs while the machine sleeps.
const bootClock = unix.CLOCK_BOOTTIME

// diesWithTest returns the attributes of a process that is killed when the test ends in any way.
func diesWithTest() *syscall.SysProcAttr { return &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL} }
