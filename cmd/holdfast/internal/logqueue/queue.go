package logqueue

import (
	"io"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

const (
	bytesMax = 4 << 20 // of the lines that wait; about 25,000 of a node's

	// At the end, a reader gets drainMax for the lines that wait, unless it takes none for stalledAfter.
	drainMax     = 10 * time.Second
	stalledAfter = 2 * time.Second
	hurriedMax   = 500 * time.Millisecond // replaces both after the second interrupt
)

// Queue is a writer that never waits for its reader. It passes each write on whole and in order. While
// it is full, it drops writes, and it reports their number where they are missing.
type Queue struct {
	To      io.Writer
	notice  func(dropped int) string
	written atomic.Int64 // lines that the reader has taken

	mu     sync.Mutex
	lines  []line // the first one is being written
	bytes  int
	empty  chan struct{} // closed when the goroutine has written all lines
	closed bool
}

// line is one write.
type line struct {
	text         string
	droppedAfter int
}

// New returns an empty queue. notice returns the line that reports dropped ones; it must not block.
func New(to io.Writer, notice func(dropped int) string) *Queue {
	q := &Queue{To: to, notice: notice, empty: make(chan struct{})}
	close(q.empty)
	return q
}

// Write implements io.Writer. It never fails.
func (q *Queue) Write(b []byte) (int, error) {
	q.mu.Lock()
	defer q.mu.Unlock()
	switch {
	case q.closed:
	case q.bytes >= bytesMax:
		q.lines[len(q.lines)-1].droppedAfter++
	default:
		q.add(string(b))
	}
	return len(b), nil
}

// add appends a line. The caller holds q.mu.
func (q *Queue) add(text string) {
	q.lines = append(q.lines, line{text: text})
	q.bytes += len(text)
	if len(q.lines) == 1 {
		q.empty = make(chan struct{})
		go q.drain()
	}
}

// drain writes lines until none is left. It ignores errors, because there is no other place to complain.
func (q *Queue) drain() {
	q.mu.Lock()
	defer q.mu.Unlock()
	for len(q.lines) > 0 {
		text := q.lines[0].text
		q.mu.Unlock()
		_, _ = io.WriteString(q.To, text)
		q.written.Add(1)
		q.mu.Lock()
		dropped := q.lines[0].droppedAfter
		q.lines[0] = line{}
		if dropped > 0 {
			q.lines[0].text = q.notice(dropped)
		}
		q.bytes += len(q.lines[0].text) - len(text)
		if dropped == 0 {
			q.lines = q.lines[1:]
		}
	}
	close(q.empty)
}

// Close waits for the reader within a bound, and ends the output with last, which may be "". If the reader
// is too slow for all lines, the others give way to last. Closing now shortens the wait. Later writes are
// discarded: raft's transport may still log about streams that were closed.
func (q *Queue) Close(now <-chan struct{}, last string) {
	q.mu.Lock()
	q.closed = true
	if last != "" {
		q.add(last)
	}
	empty := q.empty
	q.mu.Unlock()
	for range drainMax / stalledAfter {
		before := q.written.Load()
		select {
		case <-empty:
			return
		case <-now:
			await(empty, hurriedMax)
			return
		case <-time.After(stalledAfter):
		}
		if q.written.Load() == before {
			if last == "" {
				return
			}
			break
		}
	}
	q.dropWaiting(last != "")
	await(empty, stalledAfter)
}

// dropWaiting drops the lines behind the one that is being written.
func (q *Queue) dropWaiting(keepLast bool) {
	q.mu.Lock()
	defer q.mu.Unlock()
	end := len(q.lines)
	if keepLast {
		end--
	}
	if end > 1 {
		for _, l := range q.lines[1:end] {
			q.lines[0].droppedAfter += 1 + l.droppedAfter
		}
		q.lines = slices.Delete(q.lines, 1, end)
	}
}

func await(empty <-chan struct{}, limit time.Duration) {
	select {
	case <-empty:
	case <-time.After(limit):
	}
}
