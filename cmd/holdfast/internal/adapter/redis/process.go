package redis

import (
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// process is one run of redis-server.
type process struct {
	cmd      *exec.Cmd
	done     chan struct{} // closed when it has ended
	err      error         // why; set before done is closed
	log      string        // the path
	logStart int64         // where its lines begin
}

// spawn starts the server of a directory.
func spawn(program, dir string) (*process, error) {
	p := &process{done: make(chan struct{}), log: filepath.Join(dir, logFile)}
	log, err := os.OpenFile(p.log, os.O_WRONLY|os.O_CREATE|os.O_APPEND, 0o600)
	if err != nil {
		return nil, err
	}
	defer log.Close()
	info, err := log.Stat()
	if err != nil {
		return nil, err
	}
	p.logStart = info.Size()
	p.cmd = exec.CommandContext(context.Background(), program, "./"+configFile) // it outlives the step
	p.cmd.Dir = dir
	p.cmd.Stdout = log
	p.cmd.Stderr = log
	if err := startShielded(p.cmd); err != nil {
		return nil, err
	}
	go func() {
		p.err = p.cmd.Wait()
		killChildren(p.cmd.Process) // one that saves could replace the data of the next server
		close(p.done)
	}()
	return p, nil
}

func (p *process) ended() bool {
	return chans.Closed(p.done)
}

// endsSoon waits a moment for the end of the process, and reports whether it has come.
func (p *process) endsSoon() bool {
	select {
	case <-p.done:
		return true
	case <-time.After(50 * time.Millisecond):
		return false
	}
}

// kill does not wait for the end, which takes a while for a server with much memory.
func (p *process) kill() {
	_ = p.cmd.Process.Kill() // it may have ended
}

// logged returns what the process has written to its log, or "" if that cannot be read.
func (p *process) logged() string {
	text, _ := os.ReadFile(p.log)
	return string(text[min(p.logStart, int64(len(text))):])
}

// failure says why a process has ended.
func (p *process) failure() error {
	lines := strings.Split(strings.TrimSpace(p.logged()), "\n")
	return fmt.Errorf("redis-server has ended (%v): %.200s; see %s", p.cmd.ProcessState, lines[len(lines)-1], p.log)
}

// activity is what the kernel says about the thread that carries out commands.
type activity struct {
	state string // "R" = running, "T" = stopped, and so on; "" = unknown
	times string // that it has used the CPU
}

func (p *process) activity() activity {
	pid := p.cmd.Process.Pid
	text, _ := os.ReadFile(fmt.Sprintf("/proc/%d/task/%d/stat", pid, pid))
	fields := strings.Fields(string(text[strings.LastIndexByte(string(text), ')')+1:]))
	if len(fields) < 13 {
		return activity{}
	}
	return activity{state: fields[0], times: fields[11] + " " + fields[12]} // see proc_pid_stat(5)
}

// worksSince reports whether the thread computes, as opposed to being stopped or waiting.
func (a activity) worksSince(before activity) bool {
	return a.state == "R" || (a.times != before.times && (a.state == "S" || a.state == "D"))
}
