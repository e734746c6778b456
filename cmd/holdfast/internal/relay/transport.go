package relay

import (
	"context"
	"crypto/tls"
	"errors"
	"net"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sendonce"
)

// Times of the connections to services.
const (
	handshakeMax = 3 * time.Second
	// serviceIdleMax is shorter than the time after which common servers close an idle connection. A POST
	// that meets such a close has an unknown outcome.
	serviceIdleMax = time.Second
	continueMax    = 250 * time.Millisecond // for a service that ignores "Expect: 100-continue"
	earlyAnswerMax = time.Second            // to read an answer after the request could not be written
)

// Dial opens a connection.
type Dial = func(ctx context.Context, network, address string) (net.Conn, error)

// Transport sends gRPC calls with HTTP/2, also without TLS, and all other requests with HTTP/1.1. It never
// repeats a request that a service may have got. Create it with [NewTransport].
type Transport struct {
	AlwaysTLS bool // also for URLs with http

	http1 *sendonce.Transport
	http2 *keyedTransport
}

// NewTransport returns a transport. config is for URLs with https, and may be nil.
func NewTransport(dial Dial, config *tls.Config) *Transport {
	with := func(protocols *http.Protocols) *sendonce.Transport {
		return sendonce.New(&http.Transport{
			Protocols:             protocols,
			HTTP2:                 http2Limits(),
			DialContext:           patiently(dial),
			TLSClientConfig:       config.Clone(),
			TLSHandshakeTimeout:   handshakeMax,
			DisableCompression:    true,
			MaxIdleConnsPerHost:   256,
			IdleConnTimeout:       serviceIdleMax,
			ExpectContinueTimeout: continueMax,
		})
	}
	var http1, http2 http.Protocols
	http1.SetHTTP1(true)
	http2.SetHTTP2(true)
	http2.SetUnencryptedHTTP2(true)
	return &Transport{
		http1: with(&http1),
		http2: &keyedTransport{
			create: func() *sendonce.Transport { return with(&http2) },
			hosts:  map[string]*assignment{},
		},
	}
}

// RoundTrip implements [http.RoundTripper].
func (t *Transport) RoundTrip(r *http.Request) (*http.Response, error) {
	if t.AlwaysTLS {
		r = r.WithContext(r.Context()) // Clone would copy the trailers before they have values
		r.URL = new(*r.URL)
		r.URL.Scheme = "https"
	}
	if IsGRPC(r) {
		return t.http2.RoundTrip(r)
	}
	return t.http1.RoundTrip(r)
}

// CloseIdleConnections closes the connections that are not in use.
func (t *Transport) CloseIdleConnections() {
	t.http1.CloseIdleConnections()
	t.http2.CloseIdleConnections()
}

func patiently(dial Dial) Dial {
	return func(ctx context.Context, network, address string) (net.Conn, error) {
		conn, err := dial(ctx, network, address)
		if err != nil {
			return nil, err
		}
		return &patientConn{Conn: conn, over: make(chan struct{})}, nil
	}
}

// patientConn reports a failed write only when reading has ended, too. A service may refuse an upload and close
// the connection. net/http would drop that answer if it heard of the write first.
type patientConn struct {
	net.Conn
	over   chan struct{}
	ending sync.Once
}

func (c *patientConn) end() { c.ending.Do(func() { close(c.over) }) }

// Read implements [net.Conn].
func (c *patientConn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	if err != nil {
		c.end()
	}
	return n, err
}

// Write implements [net.Conn].
func (c *patientConn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if err != nil {
		select {
		case <-c.over:
		case <-time.After(earlyAnswerMax):
		}
	}
	return n, err
}

// Close implements [net.Conn].
func (c *patientConn) Close() error {
	c.end()
	return c.Conn.Close()
}

// CloseWrite passes on that an upgraded connection has nothing more to send.
func (c *patientConn) CloseWrite() error { return closeWrite(c.Conn) }

func closeWrite(conn net.Conn) error {
	if half, ok := conn.(interface{ CloseWrite() error }); ok {
		return half.CloseWrite()
	}
	return errors.ErrUnsupported
}
