//go:build unix && !linux

package kit

import (
	"os"
	"syscall"
)

// terminateSignal asks a process to stop gracefully.
const terminateSignal = syscall.SIGTERM

// pauseProcess stops a process without ending it.
func pauseProcess(p *os.Process) error { return p.Signal(syscall.SIGSTOP) }

// childAttributes puts a child in its own process group. If this program is killed, its
// children keep running; only Linux can prevent that.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true}
}
