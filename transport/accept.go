package transport

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// startHandshake runs the handshake of an accepted connection in a new goroutine. If too many handshakes
// are unfinished, it closes the oldest. That one has probably stalled, since a normal handshake takes one
// round trip.
func (m *Mux) startHandshake(raw net.Conn) {
	if !m.trackStream(raw, streamInfo{}) {
		return
	}
	m.mu.Lock()
	var oldest net.Conn
	if len(m.pendingHandshakes) >= handshakesMax {
		oldest = m.pendingHandshakes[0]
		m.pendingHandshakes = slices.Delete(m.pendingHandshakes, 0, 1)
	}
	m.pendingHandshakes = append(m.pendingHandshakes, raw)
	m.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	m.handshakeGroup.Go(func() {
		remote := raw.RemoteAddr().String()
		if err := m.acceptStream(raw); err != nil {
			m.countCertRejection(err)
			m.untrackStream(raw)
			raw.Close()
			// Do not report streams that fail because the Mux is shutting down.
			if _, refused := errors.AsType[*Refused](err); refused || m.lifetimeCtx.Err() == nil {
				m.cfg.OnAcceptError(remote, err)
			}
		}
	})
}

// acceptStream runs the acceptor's side of the handshake and passes the stream to its
// listener.
func (m *Mux) acceptStream(raw net.Conn) error {
	conn, h, slot, err := m.serverHandshake(raw)
	m.mu.Lock()
	m.pendingHandshakes = slices.DeleteFunc(m.pendingHandshakes, func(c net.Conn) bool { return c == raw })
	m.mu.Unlock()
	if err != nil {
		if slot != nil {
			slot.releaseSlot()
		}
		return err
	}
	slot.enqueue(&Conn{Conn: conn, Kind: h.kind, Peer: h.from, mux: m, rawConn: raw})
	return nil
}

// serverHandshake reads the dialer's hello message, checks it, and replies. If it returns a listener, a
// slot in that listener's queue is reserved for the stream.
func (m *Mux) serverHandshake(raw net.Conn) (net.Conn, hello, *listener, error) {
	fail := func(err error) (net.Conn, hello, *listener, error) { return nil, hello{}, nil, err }
	if err := raw.SetDeadline(time.Now().Add(m.cfg.Timeout)); err != nil {
		return fail(err)
	}
	conn := raw
	if m.cfg.Wrap.ServerConn != nil {
		var err error
		if conn, err = m.cfg.Wrap.ServerConn(conn); err != nil {
			return fail(fmt.Errorf("incoming stream: %w: %w", ErrUnsecured, err))
		}
	}
	own := m.identity()
	h, err := readHello(conn)
	if err != nil {
		return fail(m.sendRefusal(conn, own, hello{}, refuseBadHello(own, err), err))
	}
	m.notifyPeerAddress(own, h.from, h.advertised)
	slot, refused := m.admitStream(own, h)
	if refused != nil {
		return fail(m.sendRefusal(conn, own, h, refused, refused))
	}
	m.cfg.OnStream(Met{Conn: raw, Advertised: h.advertised, Targeted: h.toInstance != ""})
	b, err := helloReply{from: own, advertised: m.AdvertiseAddr()}.encode()
	if err == nil {
		_, err = conn.Write(b)
	}
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	if err == nil && !m.updateStream(raw, streamInfo{kind: h.kind}) {
		err = net.ErrClosed
	}
	if err != nil {
		return nil, h, slot, fmt.Errorf("%s stream from node %q: %w", h.kind, h.from.Node, err)
	}
	return conn, h, slot, nil
}

// updateStream updates the record of a stream. It returns false if the stream has been closed.
func (m *Mux) updateStream(raw net.Conn, s streamInfo) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	if _, ok := m.streams[raw]; !ok {
		return false
	}
	m.streams[raw] = s
	return true
}

// refuseBadHello returns the refusal to send for a hello message that could not be read.
func refuseBadHello(own Identity, err error) *Refused {
	if ve, ok := errors.AsType[*versionError](err); ok {
		return newRefusal(CodeBadVersion, "node %q uses version %d of the node protocol, not %d: run compatible releases",
			own.Node, version, ve.peerVersion)
	}
	return newRefusal(CodeBadPreamble, "this is a node port, and %s", err)
}

// sendRefusal tries to send a refusal and returns the error to report locally.
func (m *Mux) sendRefusal(conn net.Conn, own Identity, h hello, refused *Refused, cause error) error {
	b, err := helloReply{refused: refused, from: own, advertised: m.AdvertiseAddr()}.encode()
	if errors.Is(cause, errPeerUsesHTTP) {
		b = wrongPortResponse()
	}
	if err == nil {
		_, _ = conn.Write(b) // the peer may be gone
	}
	if h.kind == 0 {
		return fmt.Errorf("incoming stream: %w", cause)
	}
	return fmt.Errorf("%s stream from node %q of cluster %q: %w", h.kind, h.from.Node, h.from.ClusterName, cause)
}

// admitStream runs Config.Vet, the built-in checks and Config.Admit, and then reserves a slot in the
// listener's queue.
func (m *Mux) admitStream(own Identity, h hello) (*listener, *Refused) {
	if r := m.cfg.Vet(h.from); r != nil {
		return nil, r
	}
	if r := checkPeer(own, h.from); r != nil {
		return nil, r
	}
	if r := m.checkTarget(own, h); r != nil {
		return nil, r
	}
	if !h.kind.isKnown() {
		return nil, newRefusal(CodeKindRefused, "node %q does not support streams of %s", own.Node, h.kind)
	}
	if m.cfg.Admit != nil {
		if r := m.cfg.Admit(h.kind, h.from); r != nil {
			return nil, r
		}
	}
	m.mu.Lock()
	l := m.listeners[h.kind]
	m.mu.Unlock()
	if l == nil || l.isClosed() {
		return nil, newRefusal(CodeKindRefused, "node %q does not accept %s streams at the moment", own.Node, h.kind)
	}
	if !l.reserveSlot() {
		return nil, newRefusal(CodeOverloaded, "node %q already has %d %s streams waiting: retry later",
			own.Node, acceptQueueMax, h.kind)
	}
	return l, nil
}
