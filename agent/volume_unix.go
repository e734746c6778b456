//go:build linux || darwin

package agent

import (
	"math"
	"os"
	"syscall"
)

// filesMax returns how many files the process may open.
func filesMax() int {
	var limit syscall.Rlimit
	if err := syscall.Getrlimit(syscall.RLIMIT_NOFILE, &limit); err != nil {
		return math.MaxInt // assume no limit
	}
	return int(min(limit.Cur, math.MaxInt32))
}

// sameVolume reports whether two files are on one volume.
func sameVolume(a, b os.FileInfo) bool {
	x, ok := a.Sys().(*syscall.Stat_t)
	y, alsoOK := b.Sys().(*syscall.Stat_t)
	return !ok || !alsoOK || x.Dev == y.Dev
}
