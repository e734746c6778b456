package supervise

import (
	"os"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/pauses"
	"github.com/holdfast-cluster/holdfast/internal/sys/proctree"
)

// alarmFile is the supervisor's descriptor of the timer from newAlarm.
const alarmFile = 3

// never is a time of the timer that does not come. The supervisor could not tell a stopped timer from one that has
// expired.
const never = 50 * 365 * 24 * time.Hour

// newAlarm returns a timer that the agent sets and the supervisor waits for.
func newAlarm() (*os.File, error) {
	alarm, err := proctree.NewAlarm()
	return alarm.File, err
}

// setAlarm sets the timer to a time of the given clock, or to never if that is 0.
func setAlarm(alarm *os.File, at time.Duration, clock func() time.Duration) {
	if at == 0 {
		at = never
	} else {
		boot := awake.Clock()() // first, so that a pause here cannot delay the alarm
		at = max(boot+at-clock(), 1)
	}
	proctree.Alarm{File: alarm}.Set(at)
}

// awaitAlarm returns a channel that is closed when the timer has expired and no grace period is left, or nil if fd
// is no timer.
func awaitAlarm(fd int, grace func() time.Duration) <-chan struct{} {
	alarm, ok := proctree.InheritAlarm(fd)
	if !ok {
		return nil
	}
	expired := make(chan struct{})
	go func() {
		defer close(expired)
		alarm.Wait()
		for isPutOff(alarm.Pending, grace) {
			alarm.Wait()
		}
	}()
	return expired
}

// isPutOff reports whether the agent sets an expired timer anew within the grace period. It does so when the adapter
// has confirmed the lock-outs that were due.
//
// Each further pause begins another grace period. So the polls are counted, which limits how long the machine runs
// in all of them together.
func isPutOff(pending func() bool, grace func() time.Duration) bool {
	for range pauses.GraceMax / pollEvery {
		if pending() {
			return true
		}
		if grace() == 0 {
			return false
		}
		time.Sleep(pollEvery)
	}
	return false
}

// killSession kills the processes in the session of a supervisor that has died.
func killSession(supervisor int) { proctree.KillSession(supervisor) }
