package testcluster

import (
	"errors"
	"sync"
	"sync/atomic"
	"time"
)

// disk controls a node's writes below its data directory.
type disk struct {
	mu   sync.Mutex
	hang chan struct{} // closed when the disk works again; nil while it works
	dead error         // error of hanging writes after their process was killed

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
	return d.dead
}

// stall makes writes hang.
func (d *disk) stall() {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.hang == nil {
		d.hang = make(chan struct{})
	}
}

// resume lets writes continue. Hanging ones return dead.
func (d *disk) resume(dead error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.dead = dead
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

// awake is the clock of leases. Unlike elapsed, it cannot be set wrong.
func awake() time.Duration { return time.Duration(time.Now().UnixNano()) }

// elapsed returns the machine's monotonic time.
func (w *skewedClock) elapsed() time.Duration { return time.Duration(w.wall().UnixNano()) }

// stalled reports whether writes hang.
func (d *disk) stalled() bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	return d.hang != nil
}
