package proxy

import (
	"context"
	"fmt"
	"hash/maphash"
	"log/slog"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
	"github.com/holdfast-cluster/holdfast/internal/sys/secure"
	"github.com/holdfast-cluster/holdfast/route"
)

const (
	dialMax = 3 * time.Second
	// drainWait is how long a stopping proxy waits for the next request on an idle connection, so that it
	// can answer with "Connection: close".
	drainWait = 500 * time.Millisecond
)

// Config describes a proxy. Wait, Memory and Logger are required.
type Config struct {
	Pool    string // "": the keys are the ids of chains
	Key     Key
	Wait    time.Duration // for an owner, and for the requests that are under way at a stop
	BodyMax int64         // bytes of a request that are kept, so that it can be sent again
	Memory  int64         // bytes for all requests that wait for an answer; see [BodyShare]
	// TrustForwarded keeps the X-Forwarded headers of callers, because they are proxies themselves.
	TrustForwarded bool
	Logger         *slog.Logger
	Dial           relay.Dial // connects to owners; nil: TCP
	OwnerTLS       bool       // also for owners whose address does not begin with https://
	// Authorities are trusted for the certificates of owners; nil: those of the system. The caller refreshes them.
	Authorities *secure.Authorities
}

// Proxy sends requests to the owners of their keys. Create it with [Open].
type Proxy struct {
	// OwnersStop says that the owners are known to stop without the servers. Whoever follows the pool sets it.
	OwnersStop atomic.Bool

	cfg     Config
	owners  *route.Directory
	servers *client.Client
	relay   http.Handler
	seed    maphash.Seed // of its pseudonyms
	metrics metrics

	waiting budget // for requests
	bodies  budget // for what is kept of theirs
	reserve budget // for requests of keys that have few, when waiting is used up

	perKey [keyCounters]atomic.Int32 // requests that wait for an answer, by the hash of the key

	stopping context.Context
	stop     context.CancelFunc
	open     sync.WaitGroup // connections, and requests that have taken theirs over
}

// Open returns a proxy once it knows all owners. It follows them until [Proxy.Close].
func Open(ctx context.Context, c *client.Client, cfg Config) (*Proxy, error) {
	if cfg.Dial == nil {
		cfg.Dial = resolve.Dialer(dialMax)
	}
	owners, err := route.Open(ctx, c, route.Options{
		Pool: cfg.Pool, Wait: cfg.Wait, Headers: true, Logger: cfg.Logger, Base: &toOwners{cfg: &cfg},
	})
	if err != nil {
		return nil, err
	}
	p := &Proxy{cfg: cfg, owners: owners, servers: c, seed: maphash.MakeSeed(), metrics: newMetrics()}
	p.bodies.limit = cfg.Memory / BodyShare
	p.waiting.limit = cfg.Memory - p.bodies.limit
	p.reserve.limit = cfg.Memory / limits.ReserveShare
	p.stopping, p.stop = context.WithCancel(context.WithoutCancel(ctx))
	p.relay = relay.New(relay.Config{
		Transport: owners.Transport(func(r *http.Request) string { return requestOf(r).key }),
		Rewrite:   p.rewrite,
		Answer:    p.follow,
		Fail:      p.fail,
		Logger:    cfg.Logger,
	})
	return p, nil
}

// Close stops following the owners.
func (p *Proxy) Close() {
	p.stop()
	p.owners.Close()
}

// Run serves until ctx ends. Then it closes the listener, ends websockets and other streams, and waits for
// the other requests: at most Config.Wait, or until now is closed. Call it once.
func (p *Proxy) Run(ctx context.Context, listener net.Listener, now <-chan struct{}) error {
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	server := relay.NewServer(http.HandlerFunc(p.serve), p.cfg.Logger)
	server.ConnState = p.count
	server.BaseContext = func(net.Listener) context.Context { return requests }
	defer server.Close()
	defer context.AfterFunc(ctx, func() {
		p.stop()
		listener.Close()
	})()
	if err := server.Serve(listener); ctx.Err() == nil {
		return fmt.Errorf("accept connections: %w", err)
	}
	p.drain(requests, server, now)
	return nil
}

// drain waits until no connection is left. Server.Shutdown alone would drop a request that arrives on an open
// connection, and ignore websockets.
func (p *Proxy) drain(ctx context.Context, server *http.Server, now <-chan struct{}) {
	done := make(chan struct{})
	go func() {
		defer close(done)
		p.open.Wait()
	}()
	closeIdle := time.AfterFunc(drainWait, func() { _ = server.Shutdown(ctx) }) // it fails only if ctx ends
	defer closeIdle.Stop()
	select {
	case <-done:
	case <-now:
	case <-time.After(drainWait + p.cfg.Wait):
		p.cfg.Logger.Warn("stopping although requests are under way", "waited", p.cfg.Wait)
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
