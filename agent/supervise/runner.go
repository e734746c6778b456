package supervise

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"log/slog"
	"os"
	"os/exec"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// Times of a program.
const (
	termTimeout = 10 * time.Second // between SIGTERM and SIGKILL
	// StopTimeout is how long a program may take to end after the context of Run.
	StopTimeout = termTimeout + 5*time.Second

	steadyAfter = time.Minute // after which a program is restarted almost at once
)

// statusOverdue is the status of a program that its supervisor has killed at its deadline.
const statusOverdue = "killed before its lease ended"

// adapterVariable tells a supervisor that its program is an adapter. Only that gets a grace period after a pause:
// its servers may have the only copy of a write, and seals keep them from confirming more (docs/internals/rules.md#r8).
const adapterVariable = "HOLDFAST_SUPERVISES_ADAPTER"

// Runner keeps a program running. All fields are required, but only one of Desk and Adapter.
type Runner struct {
	// Command is the command line of the program, for /bin/sh.
	Command string
	// Supervisor are the arguments with which this executable calls [Main]. The data
	// directory and the command are added.
	Supervisor []string
	DataDir    string
	Environ    []string // of the program
	Output     *os.File // for what the program prints
	Desk       *Desk
	Logger     *slog.Logger
	Adapter    *Adapter
}

// client answers the requests of a program, and follows its life.
type client interface {
	Started()
	Ended() (chains int)
	Lost(ctx context.Context)
	// overdue returns why the program was killed at its deadline, and for how many chains it may have
	// been acting.
	overdue() (why string, chains int)
}

func (r *Runner) client() (client, *watch) {
	if r.Adapter != nil {
		return r.Adapter, &r.Adapter.watch
	}
	return r.Desk, &r.Desk.watch
}

// Run starts the program, and again whenever it ends, until ctx ends. Then the program gets
// SIGTERM, and is killed when it takes too long or when now ends. Run returns when it has ended.
func (r *Runner) Run(ctx, now context.Context) {
	client, _ := r.client()
	for failures := 1; ; failures++ {
		began := time.Now()
		client.Started()
		status, gone := r.once(ctx, now)
		if ctx.Err() != nil || now.Err() != nil {
			r.Logger.Info("the program has ended", "status", status)
			return
		}
		if time.Since(began) >= steadyAfter {
			failures = 1
		}
		pause := wait.Backoff(failures)
		r.Logger.Warn("the program has ended; starting it again", "status", status, "in", pause.Round(time.Millisecond))
		if !gone {
			killLeft(r.DataDir)
			client.Lost(ctx)
		}
		if !wait.Sleep(ctx, pause) {
			return
		}
	}
}

// once runs the program once. gone reports whether none of its processes is left; then its
// chains have been given back.
func (r *Runner) once(ctx, now context.Context) (status string, gone bool) {
	client, watch := r.client()
	cmd := exec.CommandContext(context.Background(), "/proc/self/exe", append(append([]string(nil), r.Supervisor...), r.DataDir, r.Command)...)
	cmd.Env, cmd.Stderr = r.Environ, r.Output
	if r.Adapter != nil {
		cmd.Env = append(cmd.Environ(), adapterVariable+"=1")
	}
	cmd.SysProcAttr = &syscall.SysProcAttr{Setsid: true} // Ctrl-C must not reach the program before it has been asked to yield
	deadline, err := newAlarm()
	if err != nil {
		return err.Error(), false
	}
	defer deadline.Close()
	cmd.ExtraFiles = []*os.File{deadline}
	watch.setAlarm(func(at time.Duration) { setAlarm(deadline, at, watch.cfg.Awake) })
	defer watch.setAlarm(nil)
	orders, err := cmd.StdinPipe()
	if err != nil {
		return err.Error(), false
	}
	answer, err := cmd.StdoutPipe()
	if err != nil {
		return err.Error(), false
	}
	if err := cmd.Start(); err != nil {
		return "cannot start the supervisor: " + err.Error(), false
	}
	defer context.AfterFunc(ctx, func() { _, _ = io.WriteString(orders, "stop\n") })() // it may have ended
	defer context.AfterFunc(now, func() { orders.Close() })()
	status, err = bufio.NewReader(answer).ReadString('\n')
	why, chains := client.overdue()
	if err == nil {
		client.Ended() // before the supervisor has written its record
	} else {
		killSession(cmd.Process.Pid) // before Wait, after which another process may get that id
	}
	if status == statusOverdue+"\n" {
		r.Logger.Error("killed the program and all its processes before its lease ended", "cause", why, "chains", chains)
	}
	waitErr := cmd.Wait()
	if err != nil {
		return fmt.Sprintf("its supervisor has failed: %v", waitErr), false
	}
	return status[:len(status)-1], true
}
