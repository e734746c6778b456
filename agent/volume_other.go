//go:build !linux && !darwin

package agent

import (
	"math"
	"os"
)

// filesMax returns no limit, because it is unknown on this system.
func filesMax() int { return math.MaxInt }

// sameVolume assumes that two files are on one volume, because it is unknown on this system.
func sameVolume(_, _ os.FileInfo) bool { return true }
