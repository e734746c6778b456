package kit

import (
	"os"
	"syscall"
)

// terminateSignal asks a process to stop gracefully.
const terminateSignal = syscall.SIGTERM

// pauseProcess stops a process without ending it.
func pauseProcess(p *os.Process) error { return p.Signal(syscall.SIGSTOP) }

// childAttributes puts a child in its own process group, and has it killed when the thread
// that started it ends.
func childAttributes() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}
