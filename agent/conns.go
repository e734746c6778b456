package agent

import (
	"container/list"
	"crypto/tls"
	"io"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/internal/limits"
)

// Limits of the connections of a port.
const (
	connsMax   = limits.Connections // at most half of the files that the process may open
	filesKept  = 1024               // never used for the connections of workers
	writeStall = limits.Stall       // time limit of one write
	writeBytes = 64 << 10           // maximum size of one write
)

// conns limits the number of connections of a port. When there are too many, it closes
// the one that has been idle longest, so that clients that keep connections open block
// neither other clients nor probes. There always is an idle one, because the limits on
// requests are lower (server.LimitsFor). conns also disconnects peers that do not read
// their answers.
type conns struct {
	max    int
	extra  int // connections of workers that do not count towards max
	stall  time.Duration
	closed prometheus.Counter // connections closed to make room for others

	mu      sync.Mutex
	open    int
	workers int        // those that have carried a worker's request
	idle    *list.List // *conn without a running handler, longest idle first
}

func newConns(m *meter, port string) *conns {
	c := &conns{max: connsAllowed(), extra: workersAllowed(), stall: writeStall, idle: list.New()}
	labels := prometheus.Labels{"port": port}
	c.closed = prometheus.NewCounter(prometheus.CounterOpts{
		Namespace: "holdfast", Name: "http_connections_closed_total", ConstLabels: labels,
		Help: "Connections closed to make room for others, by port.",
	})
	m.registry.MustRegister(c.closed, prometheus.NewGaugeFunc(prometheus.GaugeOpts{
		Namespace: "holdfast", Name: "http_connections", Help: "Open connections, by port.", ConstLabels: labels,
	}, func() float64 {
		c.mu.Lock()
		defer c.mu.Unlock()
		return float64(c.open)
	}))
	return c
}

func connsAllowed() int { return min(connsMax, filesMax()/2) }

// workersAllowed returns how many connections of workers a port takes in addition.
func workersAllowed() int {
	files := filesMax()
	return min(limits.Workers, max(files-connsAllowed()-max(filesKept, files/16), 0))
}

// limitedListener is a listener whose connections are limited by conns.
type limitedListener struct {
	net.Listener
	conns *conns
}

// conn is a connection tracked by conns.
type conn struct {
	net.Conn
	of     *conns
	place  *list.Element // in idle; guarded by of.mu
	closed bool          // guarded by of.mu
	worker bool          // guarded by of.mu
}

// Accept implements net.Listener.
func (g limitedListener) Accept() (net.Conn, error) {
	for c := g.conns; ; {
		raw, err := g.Listener.Accept()
		if err != nil {
			return nil, err //nolint:wrapcheck // net/http checks the type
		}
		in := &conn{Conn: raw, of: c}
		if victim := c.admit(in); victim != nil {
			c.closed.Inc()
			_ = victim.Close() // best effort
			if victim == in {
				continue
			}
		}
		return in, nil
	}
}

// admit adds a new connection and returns the one to close instead, if any.
func (c *conns) admit(in *conn) (victim *conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	in.place = c.idle.PushBack(in)
	if c.open++; c.open <= c.max+min(c.workers, c.extra) {
		return nil
	}
	return c.idle.Front().Value.(*conn) //nolint:errcheck,forcetypeassert // the list has only *conn, at least in
}

// state updates the state of a connection. It is called by http.Server, and by the
// service after each handler.
func (c *conns) state(nc net.Conn, state http.ConnState) {
	in, ok := tracked(nc)
	if !ok {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	switch {
	case state == http.StateActive:
		in.unlist()
	case state == http.StateIdle && in.place == nil && !in.closed:
		in.place = c.idle.PushBack(in)
	default:
	}
}

// tracked returns the conn below TLS, if there is one.
func tracked(nc net.Conn) (in *conn, ok bool) {
	if over, ok := nc.(*tls.Conn); ok {
		nc = over.NetConn()
	}
	in, ok = nc.(*conn)
	return in, ok
}

// ofWorker records that a connection is that of a worker.
func (c *conns) ofWorker(nc net.Conn) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if in, ok := tracked(nc); ok && !in.worker && !in.closed {
		in.worker = true
		c.workers++
	}
}

func (in *conn) unlist() {
	if in.place != nil {
		in.of.idle.Remove(in.place)
		in.place = nil
	}
}

// Write implements net.Conn, with a deadline for each part.
func (in *conn) Write(b []byte) (int, error) {
	for sent := 0; ; {
		if err := in.SetWriteDeadline(time.Now().Add(in.of.stall)); err != nil {
			return sent, err //nolint:wrapcheck // an error of net
		}
		n, err := in.Conn.Write(b[sent:min(sent+writeBytes, len(b))])
		if sent += n; err != nil || sent == len(b) {
			return sent, err //nolint:wrapcheck // as above
		}
	}
}

// ReadFrom implements io.ReaderFrom, with a deadline for each part. It allows the kernel
// to copy a file directly.
func (in *conn) ReadFrom(r io.Reader) (int64, error) {
	to, direct := in.Conn.(io.ReaderFrom)
	all, bounded := r.(*io.LimitedReader)
	if !direct || !bounded {
		return io.Copy(struct{ io.Writer }{in}, r) //nolint:wrapcheck // as above
	}
	for sent := int64(0); ; {
		part := min(all.N, writeBytes)
		if err := in.SetWriteDeadline(time.Now().Add(in.of.stall)); err != nil {
			return sent, err //nolint:wrapcheck // as above
		}
		n, err := to.ReadFrom(&io.LimitedReader{R: all.R, N: part})
		all.N -= n
		if sent += n; err != nil || n < part || all.N == 0 {
			return sent, err //nolint:wrapcheck // as above
		}
	}
}

// Close implements net.Conn.
func (in *conn) Close() error {
	in.of.mu.Lock()
	if !in.closed {
		in.closed = true
		in.of.open--
		if in.worker {
			in.of.workers--
		}
		in.unlist()
	}
	in.of.mu.Unlock()
	return in.Conn.Close() //nolint:wrapcheck // as above
}
