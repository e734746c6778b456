package proctree

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"os/signal"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"
)

// pollEvery is how often KillRest looks for processes that are left.
const pollEvery = 5 * time.Millisecond

// Adopt makes this process the parent of each descendant whose own parent ends, unless a nearer
// ancestor adopts it. That lasts through an exec. See PR_SET_CHILD_SUBREAPER(2const).
func Adopt() error {
	if err := unix.Prctl(unix.PR_SET_CHILD_SUBREAPER, 1, 0, 0, 0); err != nil {
		return fmt.Errorf("cannot supervise a program: %w", err)
	}
	return nil
}

// CatchSignals keeps the usual signals from ending this process. Its children still get them, which
// they would not if they were ignored.
func CatchSignals() {
	signal.Notify(make(chan os.Signal, 1),
		syscall.SIGHUP, syscall.SIGINT, syscall.SIGTERM, syscall.SIGQUIT, syscall.SIGPIPE, syscall.SIGUSR1, syscall.SIGUSR2)
}

// Process is a part of proc_pid_stat(5).
type Process struct {
	ID, Parent, Group, Session int

	Stopped bool // by a signal, and not by a debugger
}

// kill kills a process and its process group. A group cannot escape by forking.
func (p Process) kill() {
	if p.Group > 1 && p.Group != syscall.Getpgrp() {
		_ = syscall.Kill(-p.Group, syscall.SIGKILL) // it may have ended
	}
	_ = syscall.Kill(p.ID, syscall.SIGKILL)
}

// Table has processes by the id of their parent.
type Table map[int][]Process

// Read returns the processes of the machine, including those for which nobody has waited yet.
func Read() (Table, error) {
	entries, err := os.ReadDir("/proc")
	if err != nil {
		return nil, err
	}
	table, buffer := Table{}, make([]byte, 256)
	for _, entry := range entries {
		if id, err := strconv.Atoi(entry.Name()); err == nil {
			if p, ok := stat(id, buffer); ok {
				table[p.Parent] = append(table[p.Parent], p)
			}
		}
	}
	return table, nil
}

// stat reads a process, unless it has ended. It avoids package os, which needs twice as many system
// calls: a deadline may be near, and there may be thousands of processes.
func stat(id int, buffer []byte) (p Process, ok bool) {
	fd, err := unix.Open("/proc/"+strconv.Itoa(id)+"/stat", unix.O_RDONLY|unix.O_CLOEXEC, 0)
	if err != nil {
		return p, false
	}
	defer unix.Close(fd)
	n, err := unix.Read(fd, buffer)
	if err != nil {
		return p, false
	}
	fields := bytes.Fields(buffer[bytes.LastIndexByte(buffer[:n], ')')+1 : n]) // the name may contain anything
	if len(fields) < 4 {
		return p, false
	}
	number := func(i int) int {
		n, _ := strconv.Atoi(string(fields[i]))
		return n
	}
	stopped := string(fields[0]) == "T"
	return Process{ID: id, Parent: number(1), Group: number(2), Session: number(3), Stopped: stopped}, true
}

// Kill kills a process and its descendants, and removes those from the table. It does not wait for a
// parent to end before it kills the children: one on a hanging disk may take long.
func (t Table) Kill(root Process) {
	for queue := []Process{root}; len(queue) > 0; queue = queue[1:] {
		p := queue[0]
		p.kill()
		queue = append(queue, t[p.ID]...)
		delete(t, p.ID)
	}
}

// KillDescendants kills all descendants of this process.
func KillDescendants() {
	table, _ := Read() // callers repeat this until no child is left
	for _, child := range table[os.Getpid()] {
		table.Kill(child)
	}
}

// KillSession kills the processes of a session.
func KillSession(id int) {
	table, _ := Read()
	for _, children := range table {
		for _, p := range children {
			if p.Session == id {
				p.kill()
			}
		}
	}
}

// KillRest kills the descendants of a process that has called [Adopt], until none is left.
func KillRest() {
	for {
		pid, err := syscall.Wait4(-1, nil, syscall.WNOHANG, nil)
		switch {
		case errors.Is(err, syscall.ECHILD):
			return
		case pid > 0 || err != nil:
			continue
		}
		KillDescendants()
		time.Sleep(pollEvery)
	}
}

// ReapUntil waits for children of this process, also adopted ones, until the given one has ended. With
// the option WUNTRACED, it also returns when that one is stopped.
func ReapUntil(child, options int) (status syscall.WaitStatus) {
	for {
		pid, err := syscall.Wait4(-1, &status, options, nil)
		if pid == child || err != nil && !errors.Is(err, syscall.EINTR) {
			return status
		}
	}
}

// Describe says how a process has ended.
func Describe(status syscall.WaitStatus) string {
	if status.Signaled() {
		return "killed by signal " + status.Signal().String()
	}
	return fmt.Sprintf("exit status %d", status.ExitStatus())
}
