package redis

import (
	"os"
	"syscall"
)

// ownGroup keeps the supervisor's SIGTERM from a server, which must be sealed before it saves. The server
// dies with the adapter.
func ownGroup() *syscall.SysProcAttr {
	return &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
}

// killChildren kills what a server has forked.
func killChildren(p *os.Process) {
	_ = syscall.Kill(-p.Pid, syscall.SIGKILL) // usually there is nothing
}
