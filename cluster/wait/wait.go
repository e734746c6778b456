// Package wait is a part of a Holdfast node: it provides [Notifier] to wait for changes, and [Sleep] and
// [Backoff] to wait between retries.
//
// To run a node in your program, use package agent.
package wait

import (
	"context"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Notifier wakes all goroutines that wait for a change. To avoid missing one, a waiter
// calls Next before it checks the current state, and then waits for the channel to be
// closed. The zero value is ready to use.
type Notifier struct {
	mu sync.Mutex
	ch chan struct{}
}

// Next returns a channel that is closed at the next Notify.
func (n *Notifier) Next() <-chan struct{} {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch == nil {
		n.ch = make(chan struct{})
	}
	return n.ch
}

// Notify wakes all waiters.
func (n *Notifier) Notify() {
	n.mu.Lock()
	defer n.mu.Unlock()
	if n.ch != nil {
		close(n.ch)
		n.ch = nil
	}
}

// Sleep waits for d and returns true. If ctx ends first, it returns false.
func Sleep(ctx context.Context, d time.Duration) bool { return sleep.For(ctx, d) == nil }

// Backoff returns how long to wait after a number of consecutive failures: 50 ms,
// doubling up to about 5 s, with jitter so that nodes do not retry at the same time.
func Backoff(failures int) time.Duration { return sleep.Backoff(failures) }
