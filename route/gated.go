package route

import (
	"bufio"
	"context"
	"net"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// abortGrace is how long a request can still use its connection after its ownership has ended.
const abortGrace = time.Second

// serveOwned passes a request to local if this process serves its chain, and reports whether it has.
func (d *Directory) serveOwned(w http.ResponseWriter, r *http.Request, chain string, local http.Handler) bool {
	if d.cfg.Owned != nil {
		if _, owned := d.cfg.Owned(placement.ChainID(chain)); !owned {
			return false
		}
	}
	if d.cfg.Enter == nil {
		local.ServeHTTP(w, r)
		return true
	}
	ctx, leave, ok := d.cfg.Enter(r.Context(), placement.ChainID(chain))
	if !ok {
		return false
	}
	defer leave()
	defer interruptAtEnd(ctx, w, r)()
	answer := &watchedAnswer{ResponseWriter: w}
	local.ServeHTTP(answer, r.WithContext(ctx))
	if answer.begun || ctx.Err() == nil {
		return true
	}
	// Without this, net/http would answer 200.
	http.Error(w, "the request was cancelled, and may have been processed: the outcome is unknown", http.StatusBadGateway)
	return true
}

// interruptAtEnd ends the reads and writes of a request soon after its ownership has ended ctx. They know no
// context, so a slow client could keep a handler running. Call stop before the handler returns.
func interruptAtEnd(ctx context.Context, w http.ResponseWriter, r *http.Request) (stop func()) {
	done := make(chan struct{})
	unbind := context.AfterFunc(ctx, func() {
		defer close(done)
		if r.Context().Err() == nil {
			conn := http.NewResponseController(w)
			conn.SetReadDeadline(time.Now().Add(abortGrace))
			conn.SetWriteDeadline(time.Now().Add(abortGrace))
		}
	})
	return func() {
		if !unbind() {
			<-done
		}
	}
}

// watchedAnswer notes whether a handler has answered.
type watchedAnswer struct {
	http.ResponseWriter
	begun bool
}

// WriteHeader implements http.ResponseWriter.
func (a *watchedAnswer) WriteHeader(status int) {
	a.begun = a.begun || status >= http.StatusOK
	a.ResponseWriter.WriteHeader(status)
}

// Write implements http.ResponseWriter.
func (a *watchedAnswer) Write(p []byte) (int, error) {
	a.begun = true
	return a.ResponseWriter.Write(p)
}

// Flush implements http.Flusher.
func (a *watchedAnswer) Flush() {
	a.begun = true
	_ = http.NewResponseController(a.ResponseWriter).Flush() // the next write fails too
}

// Hijack implements http.Hijacker.
func (a *watchedAnswer) Hijack() (net.Conn, *bufio.ReadWriter, error) {
	a.begun = true
	return http.NewResponseController(a.ResponseWriter).Hijack()
}

// Unwrap serves [http.ResponseController].
func (a *watchedAnswer) Unwrap() http.ResponseWriter { return a.ResponseWriter }
