package consensus

import "sync"

// callTracker counts the calls in progress on a raft server, so that a shutdown can wait for them. After a
// shutdown, raft never answers a call whose entry is committed but not yet applied.
type callTracker struct {
	mu     sync.Mutex
	closed bool
	calls  sync.WaitGroup
}

// beginCall registers a call. It returns false if the tracker is closed; otherwise the caller must call
// endCall.
func (t *callTracker) beginCall() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.closed {
		return false
	}
	t.calls.Add(1)
	return true
}

func (t *callTracker) endCall() { t.calls.Done() }

// close rejects new calls and waits for those in progress.
func (t *callTracker) close() {
	t.mu.Lock()
	t.closed = true
	t.mu.Unlock()
	t.calls.Wait()
}
