//go:build !linux && !darwin

package agent

import (
	"errors"
	"math"
	"os"
)

// filesMax returns no limit, because it is unknown on this system.
func filesMax() int { return math.MaxInt }

// volumeAt returns an error, because it is not implemented on this system.
func volumeAt(string) (freeBytes, totalBytes int64, err error) {
	return 0, 0, errors.New("volumes cannot be measured on this system")
}

// sameVolume assumes that two files are on one volume, because it is unknown on this system.
func sameVolume(_, _ os.FileInfo) bool { return true }
