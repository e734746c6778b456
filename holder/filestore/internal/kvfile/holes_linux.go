package kvfile

import (
	"os"
	"syscall"
)

// Modes of fallocate(2).
const (
	keepSize  = 0x01
	punchHole = 0x02
)

// punch frees a part of a file, which then reads as zeros.
func punch(file *os.File, offset, length int64) error {
	return os.NewSyscallError("fallocate", syscall.Fallocate(int(file.Fd()), keepSize|punchHole, offset, length))
}

// allocated returns how many bytes of the volume a file takes.
func allocated(info os.FileInfo) int64 {
	if stat, ok := info.Sys().(*syscall.Stat_t); ok {
		return stat.Blocks * 512
	}
	return info.Size()
}
