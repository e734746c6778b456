package procs

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"sync"
	"syscall"
	"testing"
	"time"
)

// Patience is how long a process usually gets to end. The tests do not measure speed.
const Patience = time.Minute

// Spec describes a process. Only Cmd is required.
type Spec struct {
	Cmd *exec.Cmd
	// Log is the file to which output is appended, unless Cmd sends it elsewhere; "" = a temporary one.
	Log string
	// EndSignal ends the process when its test ends; 0 = SIGKILL.
	EndSignal syscall.Signal
	// Launch replaces Cmd.Start.
	Launch func() error
	// MayDiffer allows all processes of the group to log that replicas differ.
	MayDiffer bool
}

// Command returns a command that runs in a network namespace; "" = in that of the test.
func Command(netns string, args ...string) *exec.Cmd {
	if netns != "" {
		args = append([]string{"ip", "netns", "exec", netns}, args...)
	}
	return exec.Command(args[0], args[1:]...) //nolint:noctx // its group ends it
}

// Group is a set of processes that end together, however late they were started.
type Group struct {
	t    testing.TB
	dir  string // for temporary logs
	idle string // see [IdleMachine]

	mu  sync.Mutex
	all []*Process
}

// NewGroup returns a group that ends after all cleanups that the test registers later.
func NewGroup(t testing.TB) *Group {
	g := &Group{t: t, dir: t.TempDir(), idle: IdleMachine(t)}
	t.Cleanup(g.end)
	return g
}

// Start starts a process in a group of its own.
func Start(t testing.TB, spec Spec) *Process {
	t.Helper()
	return NewGroup(t).Start(spec)
}

// Start starts a process, or fails the test.
func (g *Group) Start(spec Spec) *Process {
	g.t.Helper()
	cmd := spec.Cmd
	spec.Log = cmp.Or(spec.Log, filepath.Join(g.dir, filepath.Base(cmd.Path)+".log"))
	log, err := os.OpenFile(spec.Log, os.O_CREATE|os.O_APPEND|os.O_WRONLY, 0o600)
	if err != nil {
		g.t.Fatal(err)
	}
	defer log.Close()
	earlier, err := log.Stat()
	if err != nil {
		g.t.Fatal(err)
	}
	if cmd.Stdout == nil {
		cmd.Stdout = log
	}
	if cmd.Stderr == nil {
		cmd.Stderr = log
	}
	cmd.Env = append(cmd.Environ(), g.idle)
	cmd.SysProcAttr = cmp.Or(cmd.SysProcAttr, new(syscall.SysProcAttr))
	dieWithParent(cmd.SysProcAttr)
	if spec.Launch == nil {
		spec.Launch = cmd.Start
	}
	if err := spec.Launch(); err != nil {
		g.t.Fatal(err)
	}
	p := &Process{Pid: cmd.Process.Pid, t: g.t, spec: spec, offset: int(earlier.Size()), wait: sync.OnceValue(cmd.Wait)}
	g.mu.Lock()
	defer g.mu.Unlock()
	g.all = append(g.all, p)
	p.Number = len(g.all)
	return p
}

func (g *Group) end() {
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, p := range g.all {
		p.Signal(cmp.Or(p.spec.EndSignal, syscall.SIGKILL))
	}
	var logs []string
	for _, p := range g.all {
		_ = p.Wait(Patience)
		if !slices.Contains(logs, p.spec.Log) {
			logs = append(logs, p.spec.Log)
		}
	}
	mayDiffer := slices.ContainsFunc(g.all, func(p *Process) bool { return p.spec.MayDiffer })
	for _, log := range logs {
		if alarm := Alarm(read(log), mayDiffer); alarm != "" {
			g.t.Errorf("%s has: %s", filepath.Base(log), alarm)
		}
	}
	if !g.t.Failed() {
		return
	}
	for _, log := range logs {
		text := read(log)
		g.t.Logf("--- %s\n%s", filepath.Base(log), text[max(0, len(text)-6000):])
	}
}

// Alarm returns the part of a log that begins with a panic, or with the news that replicas differ; "" = it
// has neither.
func Alarm(log string, mayDiffer bool) string {
	alarming := `(?m)^panic: |^fatal error: |http: panic serving`
	if !mayDiffer {
		alarming += `|replicas differ`
	}
	at := regexp.MustCompile(alarming).FindStringIndex(log)
	if at == nil {
		return ""
	}
	return fmt.Sprintf("%.3000s", log[at[0]:])
}

func read(log string) string {
	text, _ := os.ReadFile(log) // a test may wipe a machine
	return string(text)
}

// Process is a process that has been started.
type Process struct {
	Pid    int
	Number int // counts the starts in its group, from 1

	t      testing.TB
	spec   Spec
	offset int // size of the log at the start
	wait   func() error
}

// Output returns what the log has gained since the process was started.
func (p *Process) Output() string {
	text := read(p.spec.Log)
	return text[min(p.offset, len(text)):]
}

// Signal sends a signal, unless the process has ended.
func (p *Process) Signal(signal os.Signal) {
	err := p.spec.Cmd.Process.Signal(signal)
	if err != nil && !errors.Is(err, os.ErrProcessDone) {
		p.t.Errorf("signal %v to %v: %v", signal, p.spec.Cmd, err)
	}
}

// Wait returns how the process has ended. After limit, it fails the test and kills the process.
func (p *Process) Wait(limit time.Duration) error {
	p.t.Helper()
	abort := time.AfterFunc(limit, func() { p.Signal(syscall.SIGABRT) }) // Go prints all stacks
	kill := time.AfterFunc(limit+5*time.Second, func() { p.Signal(syscall.SIGKILL) })
	defer kill.Stop()
	err := p.wait()
	if !abort.Stop() {
		p.t.Errorf("still running after %v: %v", limit, p.spec.Cmd)
	}
	return err
}

// Succeeds waits for the end of the process, and fails the test unless its exit code is 0.
func (p *Process) Succeeds() {
	p.t.Helper()
	if err := p.Wait(Patience); err != nil {
		p.t.Errorf("ended with %v: %v", err, p.spec.Cmd)
	}
}

// Stop sends a signal, after which the process must end with exit code 0.
func (p *Process) Stop(signal os.Signal) {
	p.t.Helper()
	p.Signal(signal)
	p.Succeeds()
}

// Kill sends SIGKILL, and waits until the process has ended.
func (p *Process) Kill() {
	p.Signal(syscall.SIGKILL)
	_ = p.wait()
}

// ExitCode waits for the end of the process, and returns its exit code; -1 = a signal has ended it.
func (p *Process) ExitCode() int {
	_ = p.Wait(Patience)
	return p.spec.Cmd.ProcessState.ExitCode()
}
