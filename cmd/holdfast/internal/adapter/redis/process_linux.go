package redis

import (
	"os"
	"os/exec"
	"runtime"
	"syscall"

	"golang.org/x/sys/unix"
)

// startShielded starts a server that neither SIGTERM nor SIGINT ends, because it must be sealed before it saves.
// A service manager may send them to every process of the agent. The server dies with the adapter.
func startShielded(cmd *exec.Cmd) error {
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}

	// Redis installs its own handlers, but keeps the signal mask of the thread that starts it.
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	var blocked, before unix.Sigset_t
	blocked.Val[0] = 1<<(unix.SIGTERM-1) | 1<<(unix.SIGINT-1)
	_ = unix.PthreadSigmask(unix.SIG_BLOCK, &blocked, &before) // it fails only for invalid arguments
	defer func() { _ = unix.PthreadSigmask(unix.SIG_SETMASK, &before, nil) }()
	return cmd.Start()
}

// killChildren kills what a server has forked.
func killChildren(p *os.Process) {
	_ = syscall.Kill(-p.Pid, syscall.SIGKILL) // usually there is nothing
}
