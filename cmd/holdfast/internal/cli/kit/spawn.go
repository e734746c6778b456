package kit

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// Spawner starts child processes that do not outlive this one. On Linux a child is killed
// when the thread that started it ends, so one goroutine with its own thread starts them all.
type Spawner struct {
	starts  chan func()
	done    chan struct{}
	waiters sync.WaitGroup
}

// NewSpawner starts a spawner. The caller must close it.
func NewSpawner() *Spawner {
	s := &Spawner{starts: make(chan func()), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		runtime.LockOSThread() // the thread ends with the goroutine
		for start := range s.starts {
			start()
		}
	}()
	return s
}

// Close waits until all children have ended, and ends the thread.
func (s *Spawner) Close() {
	s.waiters.Wait()
	close(s.starts)
	<-s.done
}

// ChildConfig describes a process for [Spawner.Start].
type ChildConfig struct {
	Name    string
	Exe     string
	Args    []string
	Log     string // file that receives stdout and stderr
	Environ []string
	Deaths  chan<- *Child // receives the child when it has ended; nil, or with enough buffer
}

// Child is a process that a spawner has started. It implements [bench.Process].
type Child struct {
	ChildConfig
	PID   int
	cmd   *exec.Cmd
	ended chan struct{} // closed when it has ended
	State string        // how it ended; valid after ended
}

// Start starts a process in its own process group, so that Ctrl-C in the terminal does not
// reach it.
func (s *Spawner) Start(cfg ChildConfig) (*Child, error) {
	log, err := os.OpenFile(cfg.Log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the child has its own
	cmd := exec.CommandContext(context.Background(), cfg.Exe, cfg.Args...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = cfg.Environ, log, log, childAttributes()
	result := make(chan error)
	s.starts <- func() { result <- cmd.Start() }
	if err := <-result; err != nil {
		return nil, err
	}
	c := &Child{ChildConfig: cfg, PID: cmd.Process.Pid, cmd: cmd, ended: make(chan struct{})}
	s.waiters.Go(func() {
		_ = cmd.Wait() // the state says how it ended
		c.State = cmd.ProcessState.String()
		close(c.ended)
		if cfg.Deaths != nil {
			cfg.Deaths <- c
		}
	})
	return c, nil
}

// Terminate asks the process to stop in good order. It does nothing once that has ended.
func (c *Child) Terminate() { _ = c.cmd.Process.Signal(terminateSignal) }

// Pause stops the process without ending it, so that it falls silent.
func (c *Child) Pause() error { return pauseProcess(c.cmd.Process) }

// Kill ends the process at once.
func (c *Child) Kill() { _ = c.cmd.Process.Kill() }

// Ended is closed when the process has ended.
func (c *Child) Ended() <-chan struct{} { return c.ended }

// CommandLine returns a shell command that starts the process again.
func (c *Child) CommandLine() string {
	words := []string{shell.Word(c.Exe)}
	for _, arg := range c.Args {
		words = append(words, shell.Word(arg))
	}
	return strings.Join(words, " ")
}
