package proxy

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"net/http/httputil"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/route"
)

// Times of connections.
const (
	dialMax = 3 * time.Second
	// ownerIdleMax is shorter than the time after which common servers close an idle connection. A POST
	// that meets such a close has an unknown outcome.
	ownerIdleMax  = time.Second
	headerMax     = 30 * time.Second // for a caller to send the headers of a request
	callerIdleMax = 15 * time.Minute // longer than that of common load balancers, for the same reason
	// drainWait is how long a stopping proxy waits for the next request on an idle connection, so that it
	// can answer with "Connection: close".
	drainWait = 500 * time.Millisecond
)

// Config describes a proxy. Wait and Logger are required.
type Config struct {
	Pool    string // "": the keys are the ids of chains
	Key     Key
	Wait    time.Duration // for an owner, and for the requests that are under way at a stop
	BodyMax int64         // bytes of a request that are kept, so that it can be sent again
	// TrustForwarded keeps the X-Forwarded headers of callers, because they are proxies themselves.
	TrustForwarded bool
	Logger         *slog.Logger
	// Dial connects to owners. nil: TCP.
	Dial func(ctx context.Context, network, address string) (net.Conn, error)
}

// Proxy sends requests to the owners of their keys. Create it with [Open].
type Proxy struct {
	cfg     Config
	owners  *route.Directory
	reverse *httputil.ReverseProxy

	stopping context.Context // set by Run
	open     sync.WaitGroup  // connections, and requests that have taken theirs over
}

// requestKey is the context key of a request's key.
type requestKey struct{}

// Open returns a proxy once it knows all owners. It follows them until [Proxy.Close].
func Open(ctx context.Context, c *client.Client, cfg Config) (*Proxy, error) {
	if cfg.Dial == nil {
		cfg.Dial = resolve.Dialer(dialMax)
	}
	owners, err := route.Open(ctx, c, route.Options{
		Pool: cfg.Pool, Wait: cfg.Wait, Headers: true, Logger: cfg.Logger,
		Base: &http.Transport{
			DialContext: cfg.Dial, TLSHandshakeTimeout: dialMax, DisableCompression: true,
			MaxIdleConnsPerHost: 256, IdleConnTimeout: ownerIdleMax,
		},
	})
	if err != nil {
		return nil, err
	}
	p := &Proxy{cfg: cfg, owners: owners}
	p.reverse = &httputil.ReverseProxy{
		Transport: owners.Transport(func(r *http.Request) string {
			key, _ := r.Context().Value(requestKey{}).(string)
			return key
		}),
		Rewrite: p.rewrite, ModifyResponse: p.follow, ErrorHandler: p.fail,
		FlushInterval: 100 * time.Millisecond, // streams are flushed at once
		ErrorLog:      slog.NewLogLogger(cfg.Logger.Handler(), slog.LevelInfo),
	}
	return p, nil
}

// Close stops following the owners.
func (p *Proxy) Close() { p.owners.Close() }

// Run serves until ctx ends. Then it closes the listener, ends websockets and event streams, and waits for
// the other requests: at most Config.Wait, or until now is closed. Call it once.
func (p *Proxy) Run(ctx context.Context, listener net.Listener, now <-chan struct{}) error {
	stopping, stop := context.WithCancel(ctx)
	defer stop()
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	p.stopping = stopping
	server := &http.Server{
		Handler: http.HandlerFunc(p.serve), ReadHeaderTimeout: headerMax, IdleTimeout: callerIdleMax,
		ErrorLog: p.reverse.ErrorLog, ConnState: p.count,
		BaseContext: func(net.Listener) context.Context { return requests },
	}
	defer server.Close()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	if err := server.Serve(listener); ctx.Err() == nil {
		return fmt.Errorf("accept connections: %w", err)
	}
	p.drain(server, now)
	return nil
}

// drain waits until no connection is left. Server.Shutdown would drop a request that arrives on an open
// connection, and ignore websockets.
func (p *Proxy) drain(server *http.Server, now <-chan struct{}) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.open.Wait()
	}()
	for limit := time.After(drainWait + p.cfg.Wait); ; {
		select {
		case <-done:
			return
		case <-now:
			return
		case <-limit:
			p.cfg.Logger.Warn("stopping although requests are under way", "waited", p.cfg.Wait)
			return
		case <-time.After(drainWait):
			server.SetKeepAlivesEnabled(false) // it closes the idle connections
		}
	}
}

// count keeps track of the open connections.
func (p *Proxy) count(_ net.Conn, state http.ConnState) {
	switch state {
	case http.StateNew:
		p.open.Add(1)
	case http.StateClosed, http.StateHijacked:
		p.open.Done()
	default:
	}
}

func (p *Proxy) serve(w http.ResponseWriter, r *http.Request) {
	p.open.Add(1)
	defer p.open.Done()
	if p.stopping.Err() != nil && r.Header.Get("Upgrade") == "" {
		w.Header().Set("Connection", "close")
	}
	if r.Method == http.MethodConnect {
		http.Error(w, "this is no forward proxy: CONNECT is not allowed", http.StatusMethodNotAllowed)
		return
	}
	key, err := p.cfg.Key.of(r)
	if err != nil {
		http.Error(w, err.Error(), http.StatusBadRequest)
		return
	}
	r = r.WithContext(context.WithValue(r.Context(), requestKey{}, key))
	if err := keepBody(r, p.cfg.BodyMax); err != nil {
		http.Error(w, "the body of the request is not complete", http.StatusBadRequest)
		return
	}
	p.reverse.ServeHTTP(w, r)
}

// rewrite sets the headers for the owner. Package route adds chain, key and token.
func (p *Proxy) rewrite(r *httputil.ProxyRequest) {
	out := r.Out.Header
	for name := range out {
		if isOurs(name) {
			delete(out, name)
		}
	}
	for name := range r.Out.Trailer {
		if isOurs(name) {
			delete(r.Out.Trailer, name)
		}
	}
	out.Del("Expect") // the caller has sent its body
	r.Out.Host, r.Out.URL.RawQuery = r.In.Host, r.In.URL.RawQuery
	r.Out.URL.Scheme = "" // the owner's address decides
	if p.cfg.TrustForwarded {
		out["X-Forwarded-For"] = r.In.Header["X-Forwarded-For"]
	}
	r.SetXForwarded()
	for _, name := range []string{"X-Forwarded-Host", "X-Forwarded-Proto", "Forwarded"} {
		if values := r.In.Header[name]; values != nil && p.cfg.TrustForwarded {
			out[name] = values
		}
	}
	// A service with route's Forward then refuses what is not its own, so that the token stays true.
	out.Set(api.HeaderForwarded, "proxy")
}

// isOurs reports whether only the proxy may set a header. Many servers take "_" for "-".
func isOurs(name string) bool {
	switch http.CanonicalHeaderKey(strings.ReplaceAll(name, "_", "-")) {
	case api.HeaderChain, api.HeaderKey, api.HeaderOwnerToken, api.HeaderForwarded,
		"X-Forwarded-For", "X-Forwarded-Host", "X-Forwarded-Proto":
		return true
	}
	return false
}

// fail answers a request that no owner has answered. Only the log names addresses.
func (p *Proxy) fail(w http.ResponseWriter, r *http.Request, err error) {
	status, text := explain(err)
	if status >= http.StatusInternalServerError && r.Context().Err() == nil {
		p.cfg.Logger.Warn("a request has failed", "status", status, "method", r.Method, "path", r.URL.Path, "error", err)
	}
	if status == http.StatusServiceUnavailable {
		w.Header().Set("Retry-After", "1")
	}
	http.Error(w, text, status)
}

// explain returns the status and the text for an error.
func explain(err error) (status int, text string) {
	problem := new(api.Problem)
	errors.As(err, &problem)
	switch {
	case errors.Is(err, route.ErrOutcomeUnknown):
		return http.StatusBadGateway, "the outcome is unknown: the owner did not answer, and may have processed the request"
	case errors.Is(err, route.ErrNoAddress):
		return http.StatusServiceUnavailable, "the worker that owns this key has no address: start the workers with one"
	case errors.Is(err, errNotKept):
		return http.StatusServiceUnavailable, "the owner has changed, and the body is too large to be kept: send it again"
	case problem.Code == api.Invalid:
		return http.StatusBadRequest, "the key is invalid: " + strings.TrimPrefix(problem.Detail, "key: ")
	case problem.Code == api.UnknownChain, problem.Code == api.UnknownPool, problem.Code == api.NoOwner:
		return http.StatusNotFound, problem.Detail
	case problem.Code == api.PoolFull:
		return http.StatusServiceUnavailable, "the pool has as many chains as its chains_max allows: try again later"
	}
	return http.StatusServiceUnavailable, "this key has no owner that answers: try again"
}
