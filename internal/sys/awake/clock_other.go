//go:build !linux && !darwin

package awake

import "time"

// Clock returns a clock that starts now. It may stop while the machine sleeps:
// only on Linux and macOS is there one that does not.
func Clock() func() time.Duration {
	began := time.Now()
	return func() time.Duration { return time.Since(began) }
}

// BootID returns "": only Linux identifies the present boot of a machine.
func BootID() string { return "" }
