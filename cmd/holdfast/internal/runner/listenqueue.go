package runner

import (
	"context"
	"errors"
	"net/netip"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Times of the wait for room in a listen queue. The pause between two looks is an eighth of the time so far.
const (
	roomPauseMin = time.Millisecond
	roomPauseMax = 50 * time.Millisecond
	roomWaitMax  = 130 * time.Second // about as long as Linux tries to connect
)

// The pace where the kernel does not show listen queues. It applies only while held requests are released.
const (
	blindRoom  = 4 // Python's queue has 5 places
	blindPause = 10 * time.Millisecond
	blindFor   = 10 * time.Second
)

var errQueueFull = errors.New("its listen queue stays full")

// listenQueue keeps the connections that a process has not accepted yet within what its socket holds. Linux resets
// some of those that overflow it, when their requests have already been sent. An accepted connection takes no room,
// so a long request holds up no other.
type listenQueue struct {
	free    func() (int, error) // places in the socket now
	since   time.Time           // the process listens
	dialing atomic.Int64        // connections that have a place, and that the socket may not count yet

	turn chan struct{} // size 1: guards room, and keeps the order of arrival
	room int           // places that are known to be free; only at 0 is the kernel asked again
}

func newListenQueue(address netip.AddrPort) *listenQueue {
	return &listenQueue{
		free:  func() (int, error) { return freePlaces(address) },
		since: time.Now(), turn: make(chan struct{}, 1),
	}
}

// enter waits for a place, unless gone is closed first. Without an error, the caller must connect and call dialed.
func (q *listenQueue) enter(ctx context.Context, gone <-chan struct{}) error {
	began := time.Now()
	select {
	case q.turn <- struct{}{}:
		defer func() { <-q.turn }()
	case <-gone:
		return context.Canceled
	}
	for q.room <= 0 {
		q.room = q.measure(ctx)
		if q.room > 0 {
			break
		}
		waited := time.Since(began)
		if waited >= roomWaitMax {
			return errQueueFull
		}
		if sleep.For(ctx, min(max(waited/8, roomPauseMin), roomPauseMax)) != nil || chans.Closed(gone) {
			return context.Canceled
		}
	}
	q.room--
	q.dialing.Add(1)
	return nil
}

func (q *listenQueue) dialed() { q.dialing.Add(-1) }

// measure returns how many connections may be opened now.
func (q *listenQueue) measure(ctx context.Context) int {
	dialing := int(q.dialing.Load()) // first, so that a connection counts twice rather than not at all
	free, err := q.free()
	if err == nil {
		return free - dialing
	}
	// The kernel does not tell, or the socket is gone. A connection will show which.
	if time.Since(q.since) < blindFor {
		_ = sleep.For(ctx, blindPause) // the connection will fail too
	}
	return blindRoom
}
