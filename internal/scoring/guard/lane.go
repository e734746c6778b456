package guard

import (
	"errors"
	"sync"
	"time"
)

// A call that never returns keeps its goroutine and its view of the state. So the scorer is tried again after
// a pause that doubles with each such call, and not at all once there are stuckMax of them.
const (
	retryMin = 5 * time.Second
	stuckMax = 8
)

// lane knows the calls of one installed scorer that have not returned.
type lane struct {
	mu      sync.Mutex
	install uint64
	trouble error // nil = the last work was in time
	stuck   int   // calls that were given up
	hung    error // why the last of them was
	retry   time.Time
}

// is reports whether install is the scorer that the lane knows. A newer one starts with a clean record.
func (l *lane) is(install uint64) bool {
	if install > l.install {
		l.install = install
		l.trouble = nil
		l.stuck = 0
	}
	return install == l.install
}

// admit returns why the scorer must not be called now, or nil.
func (l *lane) admit(install uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.is(install) && l.stuck > 0 && (l.stuck >= stuckMax || time.Now().Before(l.retry)) {
		return l.hung
	}
	return nil
}

func (l *lane) troubleOf(install uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.is(install) {
		return l.trouble
	}
	return nil
}

func (l *lane) setTrouble(install uint64, err error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.is(install) {
		l.trouble = err
	}
}

// leaveBehind records a job that was given up within a call.
func (l *lane) leaveBehind(j *job, why error) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.is(j.watch.Install) || j.ended {
		return
	}
	j.stuck = true
	l.hung = why
	if !errors.Is(why, errEnded) { // else the call may have just begun
		l.retry = time.Now().Add(retryMin << min(l.stuck, stuckMax))
	}
	l.stuck++
}

// end records the end of a job. If its call was stuck, the scorer may work again.
func (l *lane) end(j *job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j.ended = true
	if j.stuck && l.is(j.watch.Install) {
		l.stuck--
		l.retry = time.Time{}
	}
}
