package testcluster

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// disk simulates a slow or hanging disk for the writes to a node's data directory.
type disk struct {
	mu         sync.Mutex
	stallEnded chan struct{} // closed when the disk works again; nil while it works
	stallErr   error         // error of hanging writes after their process was killed

	writeLatency atomic.Int64 // nanoseconds per write
}

// errPowerOff is the error of writes that were interrupted by a kill.
var errPowerOff = errors.New("the process was killed during the write")

// delayWrite sleeps for the disk's write latency, and then blocks for as long as the disk is stalled.
func (d *disk) delayWrite() error {
	time.Sleep(time.Duration(d.writeLatency.Load()))
	d.mu.Lock()
	hang := d.stallEnded
	d.mu.Unlock()
	if hang == nil {
		return nil
	}
	<-hang
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stallErr
}

// stall makes writes hang.
func (d *disk) stall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.stallEnded == nil {
		d.stallEnded = make(chan struct{})
	}
}

// resume lets writes continue. The writes that were hanging return the given error, which may be nil.
func (d *disk) resume(hangErr error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.stallErr = hangErr
	if d.stallEnded != nil {
		close(d.stallEnded)
		d.stallEnded = nil
	}
}

// skewedClock is the clock of a machine, which may be wrong.
type skewedClock struct {
	mu   sync.Mutex
	skew time.Duration
}

func (w *skewedClock) addSkew(d time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.skew += d
}

func (w *skewedClock) wallTime() time.Time {
	w.mu.Lock()
	defer w.mu.Unlock()
	return time.Now().Add(w.skew)
}

// leaseClock reads the clock that times leases. Unlike skewedClock.elapsed, it is not affected by [Cluster.Skew].
func leaseClock() time.Duration { return time.Duration(time.Now().UnixNano()) }

// elapsed returns the machine's monotonic time.
func (w *skewedClock) elapsed() time.Duration { return time.Duration(w.wallTime().UnixNano()) }

// isStalled reports whether writes hang.
func (d *disk) isStalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.stallEnded != nil
}
