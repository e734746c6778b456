package backlog

import (
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
)

const (
	lookEvery = time.Second
	drainTime = time.Second // for a process that wakes to accept the connections that have queued
)

// Watch notices long pauses while it runs.
type Watch struct {
	Now  func() time.Duration // a clock that also runs while the machine sleeps
	Long func() time.Duration // the shortest pause that counts

	mu     sync.Mutex
	looked *time.Duration // when the process last ran; nil before Run
	woke   *time.Duration // when the last long pause ended; nil if there was none
}

// Run watches until ctx ends.
func (w *Watch) Run(ctx context.Context) {
	w.mu.Lock()
	w.looked = new(w.Now())
	w.mu.Unlock()
	for beat.Wait(ctx, lookEvery) {
		w.look()
	}
}

// look returns w.woke. Requests look too, because after a pause they may run before the timer does.
func (w *Watch) look() *time.Duration {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.looked == nil {
		return nil
	}
	now := w.Now()
	if gap := now - *w.looked; gap > 2*lookEvery && gap >= w.Long() {
		w.woke = new(now)
	}
	*w.looked = now
	return w.woke
}

// connection is in the context of each request, under connectionKey.
type connection struct {
	watch *Watch
	since atomic.Int64 // the present request cannot have queued in a pause that ended before this time
}

type connectionKey struct{}

// Attach makes [Queued] work for the requests of a server, which must have a ConnContext.
func (w *Watch) Attach(s *http.Server) {
	connContext := s.ConnContext
	s.ConnContext = func(ctx context.Context, conn net.Conn) context.Context {
		c := &connection{watch: w}
		c.since.Store(int64(w.Now() - drainTime))
		return context.WithValue(connContext(ctx, conn), connectionKey{}, c)
	}
	handler := s.Handler
	s.Handler = http.HandlerFunc(func(out http.ResponseWriter, r *http.Request) {
		handler.ServeHTTP(out, r)
		if c, ok := r.Context().Value(connectionKey{}).(*connection); ok {
			c.since.Store(int64(w.Now()))
		}
	})
}

// Queued reports whether the request of ctx may have been sent before the last long pause ended. On a connection
// that has been idle since, that holds however late the request arrives: TCP repeats what a paused machine has missed.
func Queued(ctx context.Context) bool {
	c, ok := ctx.Value(connectionKey{}).(*connection)
	if !ok {
		return false
	}
	woke := c.watch.look()
	since := min(time.Duration(c.since.Load()), c.watch.Now()-drainTime) // requests may be pipelined
	return woke != nil && since <= *woke
}
