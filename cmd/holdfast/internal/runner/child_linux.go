package runner

import (
	"errors"
	"fmt"
	"os"
	"runtime"
	"strconv"
	"syscall"

	"golang.org/x/sys/unix"

	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// The first argument with which this executable is started as a child.
const (
	asGuard   = "run-guard"
	asCommand = "run-exec"
	asAdopter = "run-adopt" // the same, and the command adopts its orphaned descendants
)

// self is this executable, even if an upgrade has replaced its file.
const self = "/proc/self/exe"

// extraFile is the first descriptor after those for input and output.
const extraFile = 3

// Child does the work of a process that this package has started, and exits. It returns at once in any
// other process. Call it first in main.
func Child() {
	switch {
	case len(os.Args) == 2 && os.Args[1] == asGuard:
		if err := runGuard(inherit(extraFile), inherit(extraFile+1)); err != nil {
			fmt.Fprintln(os.Stderr, "holdfast:", err)
			os.Exit(1)
		}
		os.Exit(0)
	case len(os.Args) > 3 && (os.Args[1] == asCommand || os.Args[1] == asAdopter):
		failure := inherit(extraFile)
		fmt.Fprint(failure, "cannot start: ", execute(os.Args[2], os.Args[3:], os.Args[1] == asAdopter))
		os.Exit(1)
	}
}

// inherit returns a file of the parent, which children do not get.
func inherit(fd int) *os.File {
	syscall.CloseOnExec(fd)
	return os.NewFile(uintptr(fd), "pipe")
}

// startCommand starts a command, in a session of its own. It takes a detour through this executable,
// because Go can run no code between fork and exec. failure ends when the command runs; if that is
// impossible, it says why. role is asCommand or asAdopter.
func startCommand(role string, command, environ []string) (pid int, failure *os.File, err error) {
	failure, end, err := os.Pipe()
	if err != nil {
		return 0, nil, err
	}
	defer end.Close()
	pid, err = syscall.ForkExec(self, append([]string{self, role}, command...), &syscall.ProcAttr{
		Env: environ, Files: []uintptr{0, 1, 2, end.Fd()},
		Sys: &syscall.SysProcAttr{Setsid: true, Pdeathsig: syscall.SIGKILL},
	})
	if err != nil {
		failure.Close()
	}
	return pid, failure, err
}

// execute replaces this process by a command.
func execute(path string, args []string, adopts bool) error {
	runtime.LockOSThread() // only the thread that calls exec keeps its signal for the death of the parent
	if err := unix.Prctl(unix.PR_SET_PDEATHSIG, uintptr(syscall.SIGKILL), 0, 0, 0); err != nil {
		return err
	}
	if adopts {
		if err := proctree.Adopt(); err != nil {
			return err
		}
	}
	proctree.DiscardBrokenOutputs()
	err := syscall.Exec(path, args, os.Environ())
	if errors.Is(err, syscall.ENOEXEC) || errors.Is(err, syscall.ENOENT) {
		return fmt.Errorf("%s: %w; if it is a script, check its #! line", path, err)
	}
	return fmt.Errorf("%s: %w", path, err)
}

// supported returns why this system cannot run a guard, or nil.
func supported() error {
	if id, _ := os.Readlink("/proc/self"); id != strconv.Itoa(os.Getpid()) {
		return errors.New("cannot watch processes: /proc is not mounted, or belongs to another PID namespace")
	}
	return nil
}

// startGuard starts the guard. wait returns how it has ended, once no descendant of this process is left.
// Until then, it waits for all children, as the first process of a container must.
func startGuard(cfg Config, orders, reports *os.File) (wait func() string, err error) {
	if err := proctree.Adopt(); err != nil {
		return nil, err
	}
	null, err := os.Open(os.DevNull)
	if err != nil {
		return nil, err
	}
	defer null.Close()
	pid, err := syscall.ForkExec(self, []string{self, asGuard}, &syscall.ProcAttr{
		Env: cfg.Environ, Files: []uintptr{null.Fd(), cfg.Stdout.Fd(), cfg.Stderr.Fd(), orders.Fd(), reports.Fd()},
		Sys: &syscall.SysProcAttr{Setsid: true}, // signals for the worker's group, such as Ctrl-Z, must not reach it
	})
	if err != nil {
		return nil, fmt.Errorf("cannot start the guard: %w", err)
	}
	return func() string {
		status := proctree.ReapUntil(pid, syscall.WUNTRACED)
		for ; status.Stopped(); status = proctree.ReapUntil(pid, syscall.WUNTRACED) {
			_ = syscall.Kill(pid, syscall.SIGCONT) // a stopped guard would miss its deadlines
		}
		if status.ExitStatus() != 0 {
			proctree.KillRest()
		}
		return proctree.Describe(status)
	}, nil
}
