package awake

import (
	"maps"
	"slices"
	"sync"
	"time"
)

const (
	lookEvery = 100 * time.Millisecond
	leadMax   = 5 * time.Millisecond // by which the clock may get ahead of Go's without notice
)

// Watch notices when a clock has got ahead of Go's own, so that timers would fire too late. It looks
// every 100 ms while anybody listens, at a cost that does not depend on how many do.
type Watch struct {
	now func() time.Duration

	mu        sync.Mutex
	listeners map[*func()]struct{}
	round     int // ends when the last listener leaves
}

var machine = NewWatch(Clock()) //nolint:gochecknoglobals // a process runs on one machine, however many workers it has

// Machine returns the process's one watch of [Clock].
func Machine() *Watch { return machine }

// NewWatch returns a watch of a clock. It starts nothing.
func NewWatch(now func() time.Duration) *Watch {
	return &Watch{now: now, listeners: map[*func()]struct{}{}}
}

// Now reads the clock.
func (w *Watch) Now() time.Duration { return w.now() }

// Listen calls ahead each time that the clock has got ahead, until stop is called. One call may still
// come after that.
func (w *Watch) Listen(ahead func()) (stop func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.listeners[&ahead] = struct{}{}; len(w.listeners) == 1 {
		w.lookLater(w.round, w.now(), time.Now())
	}
	return sync.OnceFunc(func() {
		w.mu.Lock()
		defer w.mu.Unlock()
		if delete(w.listeners, &ahead); len(w.listeners) == 0 {
			w.round++
		}
	})
}

// lookLater compares how far both clocks will have advanced since these readings.
func (w *Watch) lookLater(round int, since time.Duration, goSince time.Time) {
	time.AfterFunc(lookEvery, func() {
		w.mu.Lock()
		if round != w.round {
			w.mu.Unlock()
			return
		}
		var tell []*func()
		goNow := time.Now()
		now := w.now()
		lead := now - since - goNow.Sub(goSince)
		if lead > leadMax {
			tell = slices.Collect(maps.Keys(w.listeners))
		}
		if lead > leadMax || lead < 0 {
			since, goSince = now, goNow
		}
		w.lookLater(round, since, goSince)
		w.mu.Unlock()
		for _, ahead := range tell {
			(*ahead)()
		}
	})
}
