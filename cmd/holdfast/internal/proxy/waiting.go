package proxy

import (
	"fmt"
	"log/slog"
	"net/http"
	"sync"
	"time"
)

// remindEvery is how often the log repeats what a proxy waits for.
const remindEvery = time.Minute

// Waiting says what keeps a proxy from serving, in the log and in the probes. It serves those before
// there is a [Proxy]. Create it with [NewWaiting]; it is safe for concurrent use.
type Waiting struct {
	log *slog.Logger

	mu     sync.Mutex
	admin  http.Handler // of the proxy; nil until it is open
	what   string       // "" = nothing
	cause  error        // may be nil
	logged time.Time    // when the log last named what; zero = never
}

// NewWaiting returns the state of a proxy that has not heard from the servers yet.
func NewWaiting(log *slog.Logger) *Waiting { return &Waiting{log: log, what: Servers} }

// Servers is what a proxy waits for while none of them gives it the owners.
const Servers = "the servers"

// For records that the proxy waits for something, and why.
func (w *Waiting) For(what string, cause error) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if what != w.what || w.cause == nil || time.Since(w.logged) >= remindEvery {
		w.log.Warn("waiting for "+what, "error", cause)
		w.logged = time.Now()
	}
	w.what = what
	w.cause = cause
}

// Slow records that the servers take long to answer a proxy that is starting.
func (w *Waiting) Slow() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.admin != nil || w.what == Servers && !w.logged.IsZero() {
		return
	}
	w.log.Warn("waiting for " + Servers)
	w.logged = time.Now()
	w.what = Servers
	w.cause = nil
}

// End records that p has all that it needs.
func (w *Waiting) End(p *Proxy) {
	w.mu.Lock()
	defer w.mu.Unlock()
	if w.what != "" && !w.logged.IsZero() {
		w.log.Info("no longer waiting for " + w.what)
	}
	w.what = ""
	if w.admin == nil {
		w.admin = p.Admin()
	}
}

// ServeHTTP is [Proxy.Admin], except that a proxy that waits is not ready. It is live, because a restart
// would not help.
func (w *Waiting) ServeHTTP(out http.ResponseWriter, r *http.Request) {
	w.mu.Lock()
	admin, what, cause := w.admin, w.what, w.cause
	w.mu.Unlock()
	switch path := r.URL.Path; {
	case admin != nil && (what == "" || path != "/readyz"):
		admin.ServeHTTP(out, r)
	case path == "/livez":
		fmt.Fprintln(out, "live")
	case path != "/readyz" && path != "/metrics":
		http.NotFound(out, r)
	case cause == nil:
		http.Error(out, "not ready: waiting for "+what, http.StatusServiceUnavailable)
	default:
		http.Error(out, fmt.Sprintf("not ready: waiting for %s: %v", what, cause), http.StatusServiceUnavailable)
	}
}
