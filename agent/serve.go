package agent

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// Limits of the HTTP ports, in addition to conns and server.Limits. The duration of a
// request is not limited, because content may be large and reads may block.
const (
	headerTimeout  = limits.HeaderTimeout
	idleTimeout    = 2 * time.Minute
	headerBytesMax = limits.HeaderBytes
)

// service is an http.Server that waits for its running handlers when it stops.
type service struct {
	name    string
	http    *http.Server
	conns   *conns
	end     context.CancelFunc // cancels the contexts of all requests
	waiting context.Context    // context of blocking reads and event streams
	release context.CancelFunc // cancels waiting

	mu     sync.Mutex
	closed bool
	open   sync.WaitGroup // running requests
	done   chan struct{}  // closed when serve has returned
}

// newService returns a service to be started with serve. port is its name in metrics.
func newService(name, port string, m *meter, handler http.Handler) *service {
	base, end := context.WithCancel(context.Background())
	s := &service{name: name, conns: newConns(m, port), end: end, done: make(chan struct{})}
	s.waiting, s.release = context.WithCancel(base)
	s.http = &http.Server{
		Handler:     s.counted(handler),
		BaseContext: func(net.Listener) context.Context { return base },
		ConnContext: func(ctx context.Context, c net.Conn) context.Context { return context.WithValue(ctx, connKey{}, c) },
		ConnState:   func(c net.Conn, state http.ConnState) { s.conns.state(c, state) },
		// net/http's own answer to OPTIONS * would wait for the body without a limit.
		DisableGeneralOptionsHandler: true,

		ReadHeaderTimeout: headerTimeout, IdleTimeout: idleTimeout, MaxHeaderBytes: headerBytesMax,
		MaxHeaderValueCount: headerBytesMax, // so only their size is limited
	}
	return s
}

// connKey is the context key of a request's connection.
type connKey struct{}

// counted counts running handlers, so that stop can wait for them. It also marks a
// connection as idle when its handler returns; net/http does so only after it has
// discarded the rest of the body.
func (s *service) counted(handler http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		s.mu.Lock()
		if s.closed {
			s.mu.Unlock()
			panic(http.ErrAbortHandler) // the connection is being closed
		}
		s.open.Add(1)
		s.mu.Unlock()
		defer s.open.Done()
		if c, ok := r.Context().Value(connKey{}).(net.Conn); ok {
			defer s.conns.state(c, http.StateIdle)
			if isSync(r) {
				s.conns.ofWorker(c)
			}
		}
		if isBlocking(r) {
			ctx, cancel := context.WithCancel(r.Context())
			defer cancel()
			defer context.AfterFunc(s.waiting, cancel)()
			r = r.WithContext(ctx)
		}
		handler.ServeHTTP(w, r)
	})
}

// isSync reports whether a request is that of a worker.
func isSync(r *http.Request) bool {
	return r.Method == http.MethodPost && strings.HasPrefix(r.URL.Path, "/v1/pools/") && strings.HasSuffix(r.URL.Path, "/sync")
}

// isBlocking reports whether a request is an event stream or a blocking read.
func isBlocking(r *http.Request) bool {
	reads := r.Method == http.MethodGet || r.Method == http.MethodHead
	return reads && (r.URL.Path == "/v1/events" || r.URL.Query().Has("wait"))
}

// serve serves a listener, wrapped by over, until the service or the listener is closed.
// It returns an error only if the listener fails. It must be called only once.
func (s *service) serve(ln net.Listener, over func(net.Listener) net.Listener) error {
	defer close(s.done)
	err := s.http.Serve(over(limitedListener{ln, s.conns}))
	if errors.Is(err, http.ErrServerClosed) || errors.Is(err, net.ErrClosed) {
		return nil
	}
	return fmt.Errorf("%s: %w", s.name, err)
}

// drain refuses new requests, ends the blocking ones, and waits for the others until the
// timeout.
func (s *service) drain(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	s.release()
	_ = s.http.Shutdown(ctx) // stop ends the remaining requests
}

// close closes the port and cancels all requests.
func (s *service) close() {
	s.end()
	_ = s.http.Close() // may already be closed
	s.mu.Lock()
	s.closed = true
	s.mu.Unlock()
}

// stop closes the service and waits for its requests. serve must have been called.
func (s *service) stop() {
	s.close()
	s.open.Wait()
	<-s.done
}
