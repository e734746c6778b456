// Package chans uses channels as flags and locks. It has no state.
package chans

// Closed reports whether c is closed. Nobody may send on c, because Closed would take the value.
func Closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// Signal wakes whoever waits on c, which has size 1. Signals that have not been received yet count as one.
func Signal(c chan<- struct{}) {
	select {
	case c <- struct{}{}:
	default:
	}
}

// Mutex is a lock for holders that wait for a disk. While a goroutine waits for a sync.Mutex, the simulated time of
// a test stands still, and a simulated disk would never answer.
type Mutex chan struct{}

// NewMutex returns an unlocked Mutex.
func NewMutex() Mutex { return make(Mutex, 1) }

// Lock waits until m is unlocked, and locks it.
func (m Mutex) Lock() { m <- struct{}{} }

// Unlock unlocks m, which must be locked.
func (m Mutex) Unlock() { <-m }
