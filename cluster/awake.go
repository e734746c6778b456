package cluster

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
)

// AwakeClock returns a clock that also runs while the machine sleeps. Only Linux and macOS have one;
// elsewhere it may stop.
func AwakeClock() func() time.Duration { return awake.Clock() }

// BootID returns the id of the current boot of the machine, or "". Only Linux has one.
func BootID() string { return awake.BootID() }
