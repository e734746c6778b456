package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"syscall"
	"time"
)

// DialTarget opens a stream of one kind to the target and returns it after the handshake.
// It waits until ctx ends, but not longer than Config.Timeout. The error wraps
// ErrWrongInstance if another node answered, and a *Refused if the target refused the stream.
func (m *Mux) DialTarget(ctx context.Context, kind Kind, to Target) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, m.cfg.Timeout)
	defer cancel()
	defer context.AfterFunc(m.lifetimeCtx, cancel)()
	defer m.trackDial(&pendingDial{to, cancel})()
	c, err := m.dial(ctx, kind, to)
	m.countCertRejection(err)
	switch {
	case err == nil:
		return c, nil
	case m.lifetimeCtx.Err() != nil:
		err = net.ErrClosed
	case to.Instance != "" && !errors.Is(ctx.Err(), context.Canceled):
		m.cfg.OnDialFailed(to)
	}
	return nil, fmt.Errorf("%s stream to %s: %w", kind, to.Address, err)
}

// pendingDial is a dial in progress.
type pendingDial struct {
	target Target
	cancel context.CancelFunc
}

// trackDial records a dial until done is called.
func (m *Mux) trackDial(d *pendingDial) (done func()) {
	m.mu.Lock()
	defer m.mu.Unlock()
	m.pendingDials[d] = true
	return func() {
		m.mu.Lock()
		defer m.mu.Unlock()
		delete(m.pendingDials, d)
	}
}

// Dial is like DialTarget, for whichever node answers at addr.
func (m *Mux) Dial(ctx context.Context, kind Kind, addr string) (*Conn, error) {
	return m.DialTarget(ctx, kind, Anyone(addr))
}

// Gone reports whether the target has certainly left its address: nothing listens there, or
// another node answers. It returns false if the host does not respond.
func (m *Mux) Gone(ctx context.Context, to Target) bool {
	conn, err := m.DialTarget(ctx, KindRPC, to)
	if err == nil {
		conn.Close()
	}
	return errors.Is(err, syscall.ECONNREFUSED) || errors.Is(err, ErrWrongInstance)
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

func (m *Mux) dial(ctx context.Context, kind Kind, to Target) (*Conn, error) {
	if err := to.checkDialable(); err != nil {
		return nil, err
	}
	raw, err := m.cfg.Network.Dial(ctx, to.Address)
	if err != nil {
		return nil, err
	}
	if !m.trackStream(raw, streamInfo{kind: kind}) {
		return nil, net.ErrClosed
	}
	// Interrupt the handshake when ctx ends.
	stop := context.AfterFunc(ctx, func() { raw.SetDeadline(time.Unix(1, 0)) })
	conn, peer, err := m.clientHandshake(raw, kind, to)
	if !stop() {
		err = fmt.Errorf("no answer to the handshake: %w", ctx.Err())
	}
	if err == nil && !to.anyInstance && !m.updateStream(raw, streamInfo{kind, peer.Instance, peer.Process}) {
		err = net.ErrClosed
	}
	if err != nil {
		m.untrackStream(raw)
		raw.Close()
		return nil, err
	}
	return &Conn{Conn: conn, Kind: kind, Peer: peer, mux: m, rawConn: raw}, nil
}

// clientHandshake runs the dialer's side of the handshake.
func (m *Mux) clientHandshake(raw net.Conn, kind Kind, to Target) (net.Conn, Identity, error) {
	fail := func(err error) (net.Conn, Identity, error) { return nil, Identity{}, err }
	conn := raw
	if m.cfg.Wrap.ClientConn != nil {
		var err error
		if conn, err = m.cfg.Wrap.ClientConn(conn, to.Address); err != nil {
			return fail(fmt.Errorf("%w: %w", ErrUnsecured, err))
		}
	}
	own := m.identity()
	b, err := hello{kind: kind, from: own, advertised: m.AdvertiseAddr(), toInstance: to.Instance}.encode()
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
	m.notifyPeerAddress(own, rep.from, rep.advertised)
	if rep.refused != nil {
		m.cfg.OnDialRefused(rep.refused)
	}
	if err := to.checkReply(rep); err != nil {
		return fail(err)
	}
	// The acceptor should already have checked this.
	if r := checkPeer(own, rep.from); r != nil {
		return fail(r)
	}
	m.cfg.OnStream(Met{Conn: raw, Advertised: rep.advertised})
	return conn, rep.from, nil
}

// notifyPeerAddress passes a peer's advertised address to Config.OnPeer, unless the peer belongs to another cluster. A
// peer without a cluster id is accepted, because a bootstrap server may not know the id yet.
func (m *Mux) notifyPeerAddress(own, peer Identity, addr string) {
	if addr != "" && checkPeer(own, peer) == nil {
		m.cfg.OnPeer(peer, addr)
	}
}
