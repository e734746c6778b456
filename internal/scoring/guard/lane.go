package guard

import (
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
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
	trouble error  // nil = the last work was in time
	stuck   []*job // whose calls were given up, and have not returned
	hung    error  // why the last of them was
	retry   time.Time
}

// is reports whether install is the scorer that the lane knows. A newer one starts with a clean record.
func (l *lane) is(install uint64) bool {
	if install > l.install {
		l.install = install
		l.trouble = nil
		l.stuck = nil
	}
	return install == l.install
}

// admit returns why the scorer must not be called now, or nil.
func (l *lane) admit(install uint64) error {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.is(install) && len(l.stuck) > 0 && (len(l.stuck) >= stuckMax || time.Now().Before(l.retry)) {
		return l.hung
	}
	return nil
}

// hungChains returns the chains of the calls that have not returned.
func (l *lane) hungChains(install uint64) (chains []placement.ChainID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if !l.is(install) {
		return nil
	}
	for _, j := range l.stuck {
		chains = append(chains, j.watch.Sample(0).Last.Chain)
	}
	return chains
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
	l.hung = why
	if !errors.Is(why, errEnded) { // else the call may have just begun
		l.retry = time.Now().Add(retryMin << min(len(l.stuck), stuckMax))
	}
	l.stuck = append(l.stuck, j)
}

// end records the end of a job. If its call was stuck, the scorer may work again.
func (l *lane) end(j *job) {
	l.mu.Lock()
	defer l.mu.Unlock()
	j.ended = true
	if i := slices.Index(l.stuck, j); i >= 0 {
		l.stuck = slices.Delete(l.stuck, i, i+1)
		l.retry = time.Time{}
	}
}
