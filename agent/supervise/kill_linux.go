package supervise

import (
	"bytes"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"syscall"
	"time"

	"golang.org/x/sys/unix"

	"github.com/holdfast-cluster/holdfast/cluster"
)

// alarmFile is the supervisor's descriptor of the timer from newAlarm.
const alarmFile = 3

// newAlarm returns a timer that the agent sets and the supervisor waits for. Neither needs the
// other to run, and it counts the time in which the machine sleeps. See timerfd_create(2).
func newAlarm() (*os.File, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC)
	if err != nil {
		return nil, fmt.Errorf("cannot create the timer for the supervisor: %w", err)
	}
	return os.NewFile(uintptr(fd), "timer"), nil
}

// setAlarm sets the timer to a time of the clock awake, or stops it if that is 0.
func setAlarm(alarm *os.File, at time.Duration, awake func() time.Duration) {
	var spec unix.ItimerSpec
	if at != 0 {
		boot := cluster.AwakeClock()() // first, so that a pause here cannot delay the alarm
		spec.Value = unix.NsecToTimespec(int64(max(boot+at-awake(), 1)))
	}
	_ = unix.TimerfdSettime(int(alarm.Fd()), unix.TFD_TIMER_ABSTIME, &spec, nil) // fails only for invalid arguments
}

// awaitAlarm returns a channel that is closed when the timer expires, or nil if fd is no timer.
func awaitAlarm(fd int) <-chan struct{} {
	if unix.TimerfdGettime(fd, new(unix.ItimerSpec)) != nil {
		return nil
	}
	unix.CloseOnExec(fd)
	expired := make(chan struct{})
	go func() {
		defer close(expired)
		for {
			// 0 bytes: the timer was set again just as it expired.
			if n, err := unix.Read(fd, make([]byte, 8)); n != 0 && !errors.Is(err, unix.EINTR) {
				return
			}
		}
	}()
	return expired
}

// procStat is a part of proc_pid_stat(5).
type procStat struct{ pid, parent, group, session int }

// processes returns the processes of the machine.
func processes() (all []procStat) {
	files, _ := filepath.Glob("/proc/[0-9]*/stat")
	for _, file := range files {
		stat, err := os.ReadFile(file)
		if err != nil {
			continue // it has ended
		}
		var p procStat
		var state string
		fields := stat[bytes.LastIndexByte(stat, ')')+1:] // the name may contain anything
		if _, err := fmt.Sscan(string(fields), &state, &p.parent, &p.group, &p.session); err == nil {
			p.pid, _ = strconv.Atoi(filepath.Base(filepath.Dir(file)))
			all = append(all, p)
		}
	}
	return all
}

// killDescendants kills all descendants of this process. It does not wait for a parent to end
// before it kills the children: one on a hanging disk may take long.
func killDescendants() {
	children := map[int][]procStat{}
	for _, p := range processes() {
		children[p.parent] = append(children[p.parent], p)
	}
	for parents := []int{os.Getpid()}; len(parents) > 0; parents = parents[1:] {
		for _, p := range children[parents[0]] {
			killGroup(p.pid, p.group)
			parents = append(parents, p.pid)
		}
		delete(children, parents[0])
	}
}

// killSession kills the processes in the session of a supervisor that has died.
func killSession(supervisor int) {
	for _, p := range processes() {
		if p.session == supervisor {
			killGroup(p.pid, p.group)
		}
	}
}

// killGroup kills a process and its process group. A group cannot escape by forking.
func killGroup(pid, group int) {
	if group > 1 && group != syscall.Getpgrp() {
		_ = syscall.Kill(-group, syscall.SIGKILL) // it may have ended
	}
	_ = syscall.Kill(pid, syscall.SIGKILL)
}
