package proctree

import (
	"errors"
	"fmt"
	"os"
	"time"

	"golang.org/x/sys/unix"
)

// Alarm is a timer of the kernel that counts the time in which the machine sleeps. One process may set
// it and another one wait for it; neither needs the other to run. See timerfd_create(2).
type Alarm struct{ *os.File }

// NewAlarm returns an alarm that is not set.
func NewAlarm() (Alarm, error) {
	fd, err := unix.TimerfdCreate(unix.CLOCK_BOOTTIME, unix.TFD_CLOEXEC)
	if err != nil {
		return Alarm{}, fmt.Errorf("cannot create the timer for the supervisor: %w", err)
	}
	return Alarm{os.NewFile(uintptr(fd), "timer")}, nil
}

// InheritAlarm returns the alarm that the parent has passed as a descriptor, if it is one.
func InheritAlarm(fd int) (a Alarm, ok bool) {
	if unix.TimerfdGettime(fd, new(unix.ItimerSpec)) != nil {
		return Alarm{}, false
	}
	unix.CloseOnExec(fd)
	return Alarm{os.NewFile(uintptr(fd), "timer")}, true
}

// Set sets the alarm to a time of the clock of package awake, or stops it if that is 0.
func (a Alarm) Set(at time.Duration) {
	spec := unix.ItimerSpec{Value: unix.NsecToTimespec(int64(at))}
	_ = unix.TimerfdSettime(int(a.Fd()), unix.TFD_TIMER_ABSTIME, &spec, nil) // fails only for invalid arguments
}

// Pending reports whether the alarm is set to a time that has not come.
func (a Alarm) Pending() bool {
	var spec unix.ItimerSpec
	return unix.TimerfdGettime(int(a.Fd()), &spec) == nil && spec.Value.Nano() > 0
}

// Wait returns when the alarm rings.
func (a Alarm) Wait() {
	for {
		// 0 bytes: the timer was set again just as it expired.
		if n, err := unix.Read(int(a.Fd()), make([]byte, 8)); n != 0 && !errors.Is(err, unix.EINTR) {
			return
		}
	}
}
