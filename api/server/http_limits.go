package server

import (
	"errors"
	"io"
	"net/http"
	"os"
	"sync/atomic"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/sys/linger"
)

// Limits are the limits of concurrent requests on each port of a node. Further requests are refused with
// 429 overloaded, except probes. Forwarded requests come through the node port, so they do not compete
// with those of this node's clients.
type Limits struct {
	Requests int // short requests
	Watchers int // event streams and blocking reads
	Contents int // transfers of contents and snapshots
	Pages    int // metrics, documents and the web page, which need no token
	Workers  int // sync requests, of which each worker keeps one open
	// BodyBytes limits the total size of the bodies in memory. Decoded, those that are being processed may
	// take twice as much; further ones wait. Default: 256 MiB.
	BodyBytes int64
	// BodyTimeout limits the time to receive such a body, plus one second for each 256 KiB. It also
	// applies to a body that no handler reads. Default: 15 s.
	BodyTimeout time.Duration
	// Stall limits the time to receive the next 16 KiB of a content. There is no limit for the whole
	// content. Default: 30 s.
	Stall time.Duration
}

// LimitsFor returns the limits for a port with the given number of connections. They leave more than a
// quarter of the connections for probes and idle clients.
func LimitsFor(connections int) Limits {
	return Limits{
		Requests: connections / 8, Watchers: connections / 2, Contents: connections / 32, Pages: connections / 64,
		Workers: connections / 16,
	}
}

// withDefaults replaces zero fields, with the limits for 8,192 connections.
func (l Limits) withDefaults() Limits {
	def := LimitsFor(limits.Connections)
	for _, f := range []struct{ field, def *int }{
		{&l.Requests, &def.Requests},
		{&l.Watchers, &def.Watchers},
		{&l.Contents, &def.Contents},
		{&l.Pages, &def.Pages},
		{&l.Workers, &def.Workers},
	} {
		if *f.field == 0 {
			*f.field = *f.def
		}
	}
	if l.BodyBytes == 0 {
		l.BodyBytes = limits.BodiesBytes
	}
	if l.BodyTimeout == 0 {
		l.BodyTimeout = limits.BodyTimeout
	}
	if l.Stall == 0 {
		l.Stall = limits.Stall
	}
	return l
}

const (
	bodyBytesSecond = limits.BodyRate // minimum transfer rate of a body
	stallBytes      = 16 << 10        // minimum progress of a content within Limits.Stall
)

// limit is a limit of one kind of requests, or of body bytes.
type limit struct {
	name    string
	max     int64
	used    atomic.Int64
	open    prometheus.Gauge
	refused prometheus.Counter
}

// acquire adds n, or fails if that exceeds the limit.
func (l *limit) acquire(n int64) *api.Problem { return l.acquireLeaving(n, 0) }

// acquireLeaving is acquire for a request that must leave a reserve to others.
func (l *limit) acquireLeaving(n, reserve int64) *api.Problem {
	if l.used.Add(n) > l.max-reserve {
		l.used.Add(-n)
		l.refused.Inc()
		return api.NewProblem(api.Overloaded, "this node has reached its limit of %d %s: retry in a moment, or ask another node", l.max, l.name)
	}
	l.open.Add(float64(n))
	return nil
}

func (l *limit) release(n int64) {
	l.used.Add(-n)
	l.open.Add(-float64(n))
}

// portLimits are the limits of one port.
type portLimits struct{ requests, watchers, contents, pages, workers, bodies *limit }

func newPortLimits(l Limits, m *metrics, port string) *portLimits {
	of := func(name string, max int64) *limit {
		return &limit{name: name, max: max, open: m.open.WithLabelValues(name, port), refused: m.refused.WithLabelValues(name, port)}
	}
	return &portLimits{
		of("requests", int64(l.Requests)), of("watchers", int64(l.Watchers)), of("contents", int64(l.Contents)),
		of("pages", int64(l.Pages)), of("workers", int64(l.Workers)), of("body bytes", l.BodyBytes),
	}
}

// limitsOf returns the limits of the port that received a request.
func (s *Server) limitsOf(r *http.Request) *portLimits {
	if fromPeer(r) {
		return s.peers
	}
	return s.clients
}

// acquire counts the request towards its limit until release. Probes are not limited. Nor is the
// node's adapter: if clients could keep it from asking, its servers would be killed.
func (x *exchange) acquire() *api.Problem {
	l := x.server.limitsOf(x.r)
	_, open := x.route.requiredRole()
	x.bodies = l.bodies
	switch {
	case x.route.path == "/livez", x.route.path == "/readyz", x.route.path == ownsPath, x.route.path == stepsPath:
		return nil
	case x.r.Context().Value(countedKey{}) != nil:
		return nil
	case open:
		x.slot = l.pages
	case x.route.path == syncPath:
		x.slot = l.workers
	case x.route.path == "/v1/events", x.route.path == lookupPath && x.route.kind == local:
		x.slot = l.watchers
	case x.route.long: // also with ?wait=
		x.slot = l.contents
	case x.route.kind != write && x.wait > 0:
		x.slot = l.watchers
	default:
		x.slot = l.requests
	}
	p := x.slot.acquire(1)
	if p != nil {
		x.slot = nil
	}
	return p
}

// countedBody counts the bytes read from a body towards the limit, until release.
type countedBody struct {
	io.Reader
	x *exchange
}

// Read implements io.Reader.
func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.Reader.Read(p)
	if b.x.bodies == nil || n == 0 {
		return n, err
	}
	var reserve int64
	if b.x.reserved > api.BodyBytesMax { // large batches must not keep out all other writes
		reserve = b.x.bodies.max / 8
	}
	if full := b.x.bodies.acquireLeaving(int64(n), reserve); full != nil {
		return n, full
	}
	b.x.reserved += int64(n)
	return n, err
}

// release ends what acquire and countedBody began.
func (x *exchange) release() {
	x.releaseDecoded()
	if x.slot != nil {
		x.slot.release(1)
	}
	if x.bodies != nil {
		x.bodies.release(x.reserved)
	}
}

// limitBody limits the time to receive a body that the handler does not read: net/http discards it before
// the next request. A handler that reads the body sets its own deadline, and calls limitBody again if it
// stops early, because an expired deadline closes the connection and may lose the answer.
func (s *Server) limitBody(w http.ResponseWriter, r *http.Request) {
	if r.Body != nil && r.Body != http.NoBody {
		_ = http.NewResponseController(w).SetReadDeadline(time.Now().Add(s.limits.BodyTimeout)) // tests have no connection
	}
}

// discardBody sends an error that has been written, and reads on until the sender has seen it and
// stops. net/http does so itself only for short bodies, and not after "Expect: 100-continue" or
// "Connection: close".
func (s *Server) discardBody(w *outcomeWriter, r *http.Request, body *linger.Body) {
	closes := w.upload || r.Header.Get("Expect") != "" || r.Close
	if w.status >= http.StatusBadRequest && closes {
		body.Discard(w, s.limits.BodyTimeout)
	}
}

// pacedBody fails if the sender makes no progress within stall. The time between reads does not count.
type pacedBody struct {
	io.ReadCloser
	w       http.ResponseWriter
	control *http.ResponseController
	stall   time.Duration
	left    time.Duration // time left for the next stallBytes
	got     int           // received of them
}

func paced(w http.ResponseWriter, r *http.Request, stall time.Duration) io.ReadCloser {
	return &pacedBody{ReadCloser: r.Body, w: w, control: http.NewResponseController(w), stall: stall, left: stall}
}

// Read implements io.Reader.
func (b *pacedBody) Read(p []byte) (int, error) {
	begin := time.Now()
	bounded := b.control.SetReadDeadline(begin.Add(b.left)) == nil
	n, err := b.ReadCloser.Read(p)
	b.left -= time.Since(begin)
	if b.got += n; b.got >= stallBytes {
		b.got, b.left = 0, b.stall
	}
	switch {
	case err == nil:
	case errors.Is(err, os.ErrDeadlineExceeded):
		if out, ok := b.w.(*outcomeWriter); ok {
			out.upload = false // its sender is not waited for
		}
		return n, api.InvalidField("body", "body: less than %d bytes received within %v", stallBytes, b.stall)
	case !errors.Is(err, io.EOF):
		return n, api.InvalidField("body", "body: incomplete: %v", err)
	case bounded:
		_ = b.control.SetReadDeadline(time.Time{}) // the body is complete
	}
	return n, err //nolint:wrapcheck // io.EOF must not be wrapped
}
