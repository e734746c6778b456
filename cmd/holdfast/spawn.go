package main

import (
	"context"
	"os"
	"os/exec"
	"runtime"
	"strings"
	"sync"

	"github.com/holdfast-cluster/holdfast/internal/text/shell"
)

// spawner starts child processes that do not outlive this one. On Linux a child is killed
// when the thread that started it ends, so one goroutine with its own thread starts them all.
type spawner struct {
	starts  chan func()
	done    chan struct{}
	waiters sync.WaitGroup
}

func newSpawner() *spawner {
	s := &spawner{starts: make(chan func()), done: make(chan struct{})}
	go func() {
		defer close(s.done)
		runtime.LockOSThread() // the thread ends with the goroutine
		for start := range s.starts {
			start()
		}
	}()
	return s
}

// close waits until all children have ended, and ends the thread.
func (s *spawner) close() {
	s.waiters.Wait()
	close(s.starts)
	<-s.done
}

type childConfig struct {
	name    string
	exe     string
	args    []string
	log     string // file that receives stdout and stderr
	environ []string
	deaths  chan<- *child // receives the child when it has ended; nil, or with enough buffer
}

// child is a process that a spawner has started. It implements [bench.Process].
type child struct {
	childConfig
	pid   int
	cmd   *exec.Cmd
	ended chan struct{} // closed when it has ended
	state string        // how it ended; valid after ended
}

// start starts a process in its own process group, so that Ctrl-C in the terminal does not
// reach it.
func (s *spawner) start(cfg childConfig) (*child, error) {
	log, err := os.OpenFile(cfg.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o644)
	if err != nil {
		return nil, err
	}
	defer log.Close() // the child has its own
	cmd := exec.CommandContext(context.Background(), cfg.exe, cfg.args...)
	cmd.Env, cmd.Stdout, cmd.Stderr, cmd.SysProcAttr = cfg.environ, log, log, childAttributes()
	result := make(chan error)
	s.starts <- func() { result <- cmd.Start() }
	if err := <-result; err != nil {
		return nil, err
	}
	c := &child{childConfig: cfg, pid: cmd.Process.Pid, cmd: cmd, ended: make(chan struct{})}
	s.waiters.Go(func() {
		_ = cmd.Wait() // the state says how it ended
		c.state = cmd.ProcessState.String()
		close(c.ended)
		if cfg.deaths != nil {
			cfg.deaths <- c
		}
	})
	return c, nil
}

// Terminate asks the process to stop in good order. It does nothing once that has ended.
func (c *child) Terminate() { _ = c.cmd.Process.Signal(terminateSignal) }

// Pause stops the process without ending it, so that it falls silent.
func (c *child) Pause() error { return pauseProcess(c.cmd.Process) }

// Kill ends the process at once.
func (c *child) Kill() { _ = c.cmd.Process.Kill() }

// Ended is closed when the process has ended.
func (c *child) Ended() <-chan struct{} { return c.ended }

// commandLine returns a shell command that starts the process again.
func (c *child) commandLine() string {
	words := []string{shell.Word(c.exe)}
	for _, arg := range c.args {
		words = append(words, shell.Word(arg))
	}
	return strings.Join(words, " ")
}
