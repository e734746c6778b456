//go:build !linux

package kvfile

import (
	"errors"
	"os"
)

// punch is not implemented on this system.
func punch(*os.File, int64, int64) error { return errors.ErrUnsupported }

// allocated returns how many bytes of the volume a file without holes takes.
func allocated(info os.FileInfo) int64 { return info.Size() }
