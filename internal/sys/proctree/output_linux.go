package proctree

import (
	"os"

	"golang.org/x/sys/unix"
)

// DiscardBrokenOutputs sends this process's standard output and standard error to /dev/null if their reader has
// ended. A program that inherited them would die of SIGPIPE at its first line, after every start.
func DiscardBrokenOutputs() {
	outputs := []unix.PollFd{{Fd: 1}, {Fd: 2}}
	if broken, err := unix.Poll(outputs, 0); err != nil || broken == 0 {
		return
	}
	null, err := os.OpenFile(os.DevNull, os.O_WRONLY, 0)
	if err != nil {
		return
	}
	defer null.Close()
	for _, output := range outputs {
		if output.Revents&(unix.POLLERR|unix.POLLHUP) != 0 {
			_ = unix.Dup3(int(null.Fd()), int(output.Fd), 0) // otherwise the output stays as it is
		}
	}
}
