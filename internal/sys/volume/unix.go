//go:build linux || darwin

package volume

import (
	"fmt"
	"syscall"
)

// Size returns the free and total size of the volume that contains dir.
func Size(dir string) (freeBytes, totalBytes int64, err error) {
	var st syscall.Statfs_t
	if err := syscall.Statfs(dir, &st); err != nil {
		return 0, 0, fmt.Errorf("%s: %w", dir, err)
	}
	block := int64(st.Bsize) //nolint:unconvert // another type on other systems
	return int64(st.Bavail) * block, int64(st.Blocks) * block, nil
}
