//go:build linux || darwin

package agent

import (
	"fmt"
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

// volumeAt returns the free and total size of the volume that contains dir.
func volumeAt(dir string) (freeBytes, totalBytes int64, err error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("%s: %w", dir, err)
	}
	block := int64(st.Bsize) //nolint:unconvert // another type on other systems
	return int64(st.Bavail) * block, int64(st.Blocks) * block, nil
}

// sameVolume reports whether two files are on one volume.
func sameVolume(a, b os.FileInfo) bool {
	x, ok := a.Sys().(*syscall.Stat_t)
	y, alsoOK := b.Sys().(*syscall.Stat_t)
	return !ok || !alsoOK || x.Dev == y.Dev
}
