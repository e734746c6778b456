package supervise

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/pauses"
	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// pollEvery is how often the supervisor looks for processes that are left.
const pollEvery = 5 * time.Millisecond

// runVariable is in the environment of all processes of one run of the program.
const runVariable = "HOLDFAST_RUN"

// Main runs a command line until none of its processes is left. It is the whole work of a
// process that a [Runner] has started: stdin has its orders, and ends when the agent does;
// stdout gets one line, once nothing is left; the program writes to stderr. File 3 is a timer, at
// which the program is killed. If this process was paused, an adapter first gets a grace period.
func Main(dataDir, command string) error {
	runtime.LockOSThread()  // the program is killed when the thread that started it ends
	proctree.CatchSignals() // only the agent ends this process
	if err := proctree.Adopt(); err != nil {
		return err
	}
	watch := pauses.NewWatch(awake.Clock(), pauses.GraceMax)
	isAdapter := os.Getenv(adapterVariable) != ""
	if isAdapter {
		_ = os.Unsetenv(adapterVariable) // it fails only on Windows
		ctx, cancel := context.WithCancel(context.Background())
		defer cancel()
		go watch.Run(ctx)
	}
	s := supervisor{
		orders:  readOrders(os.Stdin),
		overdue: awaitAlarm(alarmFile, watch.Grace),
		run:     datadir.ProgramRun{Boot: awake.BootID(), Run: uuid.NewString()},
		adapter: isAdapter,
	}
	lock, err := s.lock(dataDir)
	if err == nil {
		defer lock.Close()
		err = lock.Record(s.run)
	}
	status := ""
	if err == nil {
		status, err = s.supervise(command)
	}
	if err != nil {
		status = err.Error()
	}
	fmt.Println(strings.ReplaceAll(status, "\n", " "))
	if lock == nil {
		return nil
	}
	s.run.Ended = true
	return lock.Record(s.run)
}

// supervisor runs one program.
type supervisor struct {
	orders  <-chan struct{} // has an element when the program must stop; closed when the agent has ended
	overdue <-chan struct{} // closed when the program must be killed, because its lease is ending
	run     datadir.ProgramRun
	adapter bool // the program is one
}

// readOrders returns a channel with an element for each line, which is closed at the end.
func readOrders(from io.Reader) <-chan struct{} {
	orders := make(chan struct{})
	go func() {
		defer close(orders)
		for lines := bufio.NewScanner(from); lines.Scan(); {
			orders <- struct{}{}
		}
	}()
	return orders
}

var errStopped = errors.New("stopped before it was started")

// lock waits until no other supervisor works for the data directory. If one was killed, it
// kills what is left of its program.
func (s *supervisor) lock(dataDir string) (*datadir.Program, error) {
	lock, err := datadir.LockProgram(dataDir)
	for errors.Is(err, datadir.ErrInUse) {
		select {
		case <-s.orders:
			return nil, errStopped
		case <-time.After(pollEvery):
		}
		lock, err = datadir.LockProgram(dataDir)
	}
	if err != nil {
		return nil, err
	}
	if err := killLast(lock); err != nil {
		lock.Close()
		return nil, err
	}
	return lock, nil
}

// killLast kills what is left of the last program, if its supervisor was killed.
func killLast(lock *datadir.Program) error {
	last, err := lock.Last()
	if err == nil && last.Boot == awake.BootID() && last.Run != "" && !last.Ended {
		for killRun(last.Run) {
			time.Sleep(pollEvery)
		}
	}
	return err
}

// killLeft is killLast for an agent, which must not wait for the next supervisor. That one reports
// errors.
func killLeft(dataDir string) {
	if lock, err := datadir.LockProgram(dataDir); err == nil {
		defer lock.Close()
		_ = killLast(lock)
	}
}

// killRun kills the processes of an earlier run, and reports whether there were any. Their
// supervisor was killed, so they are only known by their environment.
func killRun(run string) (found bool) {
	files, _ := filepath.Glob("/proc/[0-9]*/environ")
	for _, file := range files {
		environ, err := os.ReadFile(file)
		pid, _ := strconv.Atoi(filepath.Base(filepath.Dir(file)))
		if err == nil && bytes.Contains(environ, []byte(runVariable+"="+run)) && syscall.Kill(pid, syscall.SIGKILL) == nil {
			found = true
		}
	}
	return found
}

// supervise runs the program until none of its processes is left, and returns how it ended.
func (s *supervisor) supervise(command string) (status string, err error) {
	select {
	case <-s.orders: // while the disk was slow
		return "", errStopped
	default:
	}
	cmd := exec.CommandContext(context.Background(), "/bin/sh", "-c", command)
	proctree.DiscardBrokenOutputs()
	cmd.Stdout, cmd.Stderr = os.Stderr, os.Stderr
	cmd.Env = append(os.Environ(), runVariable+"="+s.run.Run)
	cmd.SysProcAttr = &syscall.SysProcAttr{Setpgid: true, Pdeathsig: syscall.SIGKILL}
	if err := cmd.Start(); err != nil {
		return "", fmt.Errorf("cannot start the program: %w", err)
	}
	pid := cmd.Process.Pid
	ended := make(chan syscall.WaitStatus)
	go func() { ended <- proctree.ReapUntil(pid, 0) }()
	var late <-chan time.Time
	for {
		select {
		case how := <-ended:
			// A service manager may signal every process of the agent. The adapter's servers must still save.
			if late == nil && s.adapter && (how.Signal() == syscall.SIGTERM || how.Signal() == syscall.SIGHUP) {
				_ = syscall.Kill(-pid, syscall.SIGTERM) // it may have ended
				late = time.After(termTimeout)
			}
			if late != nil {
				s.awaitGroup(pid, late)
			}
			proctree.KillRest()
			return cmp.Or(status, proctree.Describe(how)), nil
		case <-s.overdue:
			s.overdue, late, status = nil, nil, statusOverdue
			proctree.KillDescendants()
		case _, open := <-s.orders:
			if open {
				_ = syscall.Kill(-pid, syscall.SIGTERM) // it may have ended
				late = time.After(termTimeout)
				continue
			}
			s.orders, late = nil, nil
			proctree.KillDescendants()
		case <-late:
			late = nil
			proctree.KillDescendants()
		}
	}
}

// awaitGroup waits until a process group has ended, it is late, or the agent has ended. The shell
// dies of SIGTERM at once, while the program that it has started may need time.
func (s *supervisor) awaitGroup(group int, late <-chan time.Time) {
	for syscall.Kill(-group, 0) == nil {
		if pid, _ := syscall.Wait4(-1, nil, syscall.WNOHANG, nil); pid > 0 {
			continue
		}
		select {
		case _, open := <-s.orders:
			if !open {
				return
			}
		case <-late:
			return
		case <-s.overdue:
			return
		case <-time.After(pollEvery):
		}
	}
}
