package consensus

import (
	"slices"
	"sync"
	"time"
)

// Limits of the large requests that a leader sends to standbys (docs/internals/rules.md#s17).
const (
	bulkRequestMinBytes = 32 << 10               // a request with at least this many bytes of entries is large
	bulkInFlightMin     = 2                      // requests that may always be in flight
	bulkInFlightMaxAge  = 250 * time.Millisecond // an older request no longer counts as in flight
	bulkWaitMax         = 10 * time.Second
	// A heartbeat is on time if it takes at most heartbeatOnTimeDelay longer than usual. That allows for a
	// follower that is busy writing to its disk.
	heartbeatOnTimeDelay = raftBusyAfter + 5*time.Millisecond
	heartbeatLateDelay   = 2 * heartbeatOnTimeDelay
	bulkResetAfter       = 5 * time.Second // the window is reset after this long without large requests
)

// bulkWindow is a congestion window: it limits the bytes of large requests that are in flight to standbys. The
// zero value is ready to use.
//
// No fixed limit suits every cluster. If all standbys get a large entry at once, it fills a thin link, the heartbeats
// wait behind it, and the leader loses its voters. If only two get it at a time, their round trips and disk writes
// add up, and the last ones lose their chains: a renewed lease counts only when its node has the entries. So the
// window doubles while heartbeats are on time, and halves when they are late.
type bulkWindow struct {
	mu               sync.Mutex
	limitBytes       int // size of the window, in bytes
	resizedAt        time.Time
	lastUsed         time.Time
	requestsInFlight int // number of requests in flight
	bytesInFlight    int // total size of the requests in flight
	waiting          []*bulkRequest
}

type bulkRequest struct {
	bytes    int
	admitted chan struct{}
}

// acquire waits until a large request fits the window, bulkWaitMax has passed, or one of the channels is
// closed. The caller must call end when the request has finished.
func (w *bulkWindow) acquire(bytes int, hurried, closed <-chan struct{}) (end func()) {
	r := w.enqueue(bytes)
	select {
	case <-r.admitted:
	case <-time.After(bulkWaitMax):
	case <-hurried:
	case <-closed:
	}
	limit := time.AfterFunc(bulkInFlightMaxAge, func() { w.release(r) })
	return func() {
		if limit.Stop() {
			w.release(r)
		}
	}
}

func (w *bulkWindow) enqueue(bytes int) *bulkRequest {
	w.mu.Lock()
	defer w.mu.Unlock()
	if time.Since(w.lastUsed) > bulkResetAfter {
		w.limitBytes = 0
	}
	if w.requestsInFlight == 0 {
		w.resizedAt = time.Now() // ignore earlier heartbeats, which were sent over an idle link
	}
	r := &bulkRequest{bytes: bytes, admitted: make(chan struct{})}
	w.waiting = append(w.waiting, r)
	w.admitWaiting()
	return r
}

func (w *bulkWindow) release(r *bulkRequest) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if i := slices.Index(w.waiting, r); i >= 0 {
		w.waiting = slices.Delete(w.waiting, i, i+1)
	} else {
		w.requestsInFlight--
		w.bytesInFlight -= r.bytes
	}
	w.admitWaiting()
}

// admitWaiting starts the waiting requests that fit, in order. The caller must hold w.mu.
func (w *bulkWindow) admitWaiting() {
	for len(w.waiting) > 0 {
		r := w.waiting[0]
		if w.requestsInFlight >= bulkInFlightMin && w.bytesInFlight+r.bytes > w.limitBytes {
			return
		}
		w.waiting = w.waiting[1:]
		w.requestsInFlight++
		w.bytesInFlight += r.bytes
		w.lastUsed = time.Now()
		close(r.admitted)
	}
}

// observeHeartbeat resizes the window when a heartbeat is answered. delay is how much longer than usual the answer
// took. Of the heartbeats sent since the last resize, only the first to be answered counts: a congested link
// delays all answers, whereas one slow server delays only its own.
func (w *bulkWindow) observeHeartbeat(sent time.Time, delay time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !sent.After(w.resizedAt) {
		return
	}
	w.resizedAt = time.Now()
	if delay >= heartbeatLateDelay {
		w.limitBytes /= 2
	} else if delay <= heartbeatOnTimeDelay && len(w.waiting) > 0 {
		w.limitBytes = 2 * w.bytesInFlight
		w.admitWaiting()
	}
}
