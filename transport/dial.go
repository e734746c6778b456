package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"net/http"
	"syscall"
	"time"
)

// Limits of HTTP over the node port.
const (
	httpIdlePerHost    = 256 // one per concurrent forwarded request
	httpIdle           = 512
	httpIdleTimeout    = 90 * time.Second
	httpHeaderBytesMax = 64 << 10
)

// Dial opens a stream of one kind to the node at addr and returns it after the handshake.
// It waits until ctx ends, but not longer than Config.Timeout. The error wraps a *Refused
// if the node refused the stream.
func (m *Mux) Dial(ctx context.Context, kind Kind, addr string) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Timeout)
	defer cancel()
	defer context.AfterFunc(m.done, cancel)()
	c, err := m.dial(ctx, kind, addr)
	if err != nil {
		if m.done.Err() != nil {
			err = net.ErrClosed
		}
		return nil, fmt.Errorf("%s stream to %s: %w", kind, addr, err)
	}
	return c, nil
}

// ConnectionRefused dials addr and reports whether the host refuses the connection
// because nothing listens there. It returns false if the host does not respond.
func (m *Mux) ConnectionRefused(ctx context.Context, addr string) bool {
	conn, err := m.cfg.Network.Dial(ctx, addr)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED)
}

func (m *Mux) dial(ctx context.Context, kind Kind, addr string) (*Conn, error) {
	raw, err := m.cfg.Network.Dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if !m.track(raw, kind) {
		return nil, net.ErrClosed
	}
	// Interrupt the handshake when ctx ends.
	stop := context.AfterFunc(ctx, func() { raw.SetDeadline(time.Unix(1, 0)) })
	conn, peer, err := m.clientHandshake(raw, kind, addr)
	if !stop() {
		err = fmt.Errorf("no answer to the handshake: %w", ctx.Err())
	}
	if err != nil {
		m.untrack(raw)
		raw.Close()
		return nil, err
	}
	return &Conn{Conn: conn, Kind: kind, Peer: peer, mux: m, raw: raw}, nil
}

// clientHandshake runs the dialer's side of the handshake.
func (m *Mux) clientHandshake(raw net.Conn, kind Kind, addr string) (net.Conn, Identity, error) {
	fail := func(err error) (net.Conn, Identity, error) { return nil, Identity{}, err }
	conn, enableDirect := direct(raw)
	if kind == KindRaft {
		enableDirect()
	}
	if m.cfg.Wrap.ClientConn != nil {
		var err error
		if conn, err = m.cfg.Wrap.ClientConn(conn, addr); err != nil {
			return fail(fmt.Errorf("%w: %w", ErrUnsecured, err))
		}
	}
	own := m.identity()
	b, err := hello{kind: kind, from: own}.encode()
	if err != nil {
		return fail(err)
	}
	if _, err := conn.Write(b); err != nil {
		return fail(err)
	}
	rep, err := readReply(conn)
	if err != nil {
		return fail(err)
	}
	if rep.refused != nil {
		m.cfg.OnDialRefused(rep.refused)
		return fail(rep.refused)
	}
	// The acceptor should already have checked this.
	if r := check(own, rep.from); r != nil {
		return fail(r)
	}
	return conn, rep.from, nil
}

// HTTPTransport returns an HTTP/1.1 transport whose connections are streams of the given
// kind to the node port in the URL, such as http://10.0.0.1:7400/path. The caller must
// call CloseIdleConnections when done. Closing the Mux closes all connections.
func (m *Mux) HTTPTransport(kind Kind) *http.Transport {
	return &http.Transport{
		DialContext: func(ctx context.Context, _, addr string) (net.Conn, error) {
			return m.Dial(ctx, kind, addr)
		},
		DisableCompression:     true,
		MaxIdleConns:           httpIdle,
		MaxIdleConnsPerHost:    httpIdlePerHost,
		IdleConnTimeout:        httpIdleTimeout,
		ExpectContinueTimeout:  time.Second,
		MaxResponseHeaderBytes: httpHeaderBytesMax,
	}
}
