package supervise

import (
	"os"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// alarmFile is the supervisor's descriptor of the timer from newAlarm.
const alarmFile = 3

// newAlarm returns a timer that the agent sets and the supervisor waits for.
func newAlarm() (*os.File, error) {
	alarm, err := proctree.NewAlarm()
	return alarm.File, err
}

// setAlarm sets the timer to a time of the given clock, or stops it if that is 0.
func setAlarm(alarm *os.File, at time.Duration, clock func() time.Duration) {
	if at != 0 {
		boot := awake.Clock()() // first, so that a pause here cannot delay the alarm
		at = max(boot+at-clock(), 1)
	}
	proctree.Alarm{File: alarm}.Set(at)
}

// awaitAlarm returns a channel that is closed when the timer expires, or nil if fd is no timer.
func awaitAlarm(fd int) <-chan struct{} {
	alarm, ok := proctree.InheritAlarm(fd)
	if !ok {
		return nil
	}
	expired := make(chan struct{})
	go func() {
		defer close(expired)
		alarm.Wait()
	}()
	return expired
}

// killSession kills the processes in the session of a supervisor that has died.
func killSession(supervisor int) { proctree.KillSession(supervisor) }
