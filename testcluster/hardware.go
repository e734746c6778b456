package testcluster

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// disk controls a node's writes below its data directory.
type disk struct {
	mu      sync.Mutex
	hang    chan struct{} // closed when the disk works again; nil while it works
	hangErr error         // error of hanging writes after their process was killed

	takes atomic.Int64 // nanoseconds per write
}

// errPowerOff is the error of writes that were interrupted by a kill.
var errPowerOff = errors.New("the process was killed during the write")

// wait blocks while the disk hangs, and for the time of a write.
func (d *disk) wait() error {
	time.Sleep(time.Duration(d.takes.Load()))
	d.mu.Lock()
	hang := d.hang
	d.mu.Unlock()
	if hang == nil {
		return nil
	}
	<-hang
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hangErr
}

// stall makes writes hang.
func (d *disk) stall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hang == nil {
		d.hang = make(chan struct{})
	}
}

// resume lets writes continue. The writes that were hanging return the given error, which may be nil.
func (d *disk) resume(hangErr error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.hangErr = hangErr
	if d.hang != nil {
		close(d.hang)
		d.hang = nil
	}
}

// skewedClock is the clock of a machine, which may be wrong.
type skewedClock struct {
	mu   sync.Mutex
	skew time.Duration
}

func (w *skewedClock) add(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.skew += d
}

func (w *skewedClock) wall() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Add(w.skew)
}

// leaseClock reads the clock that times leases. Unlike skewedClock.elapsed, it is not affected by [Cluster.Skew].
func leaseClock() time.Duration { return time.Duration(time.Now().UnixNano()) }

// elapsed returns the machine's monotonic time.
func (w *skewedClock) elapsed() time.Duration { return time.Duration(w.wall().UnixNano()) }

// stalled reports whether writes hang.
func (d *disk) stalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hang != nil
}
