package transport

import (
	"errors"
	"fmt"
	"net"
	"slices"
	"time"
)

// startHandshake starts the handshake of an accepted connection in a new goroutine. If there are
// too many unfinished handshakes, it closes the oldest. A normal handshake takes one
// round trip.
func (m *Mux) startHandshake(raw net.Conn) {
	if !m.track(raw, stream{}) {
		return
	}
	m.mu.Lock()
	var oldest net.Conn
	if len(m.pending) >= handshakesMax {
		oldest = m.pending[0]
		m.pending = slices.Delete(m.pending, 0, 1)
	}
	m.pending = append(m.pending, raw)
	m.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
	m.running.Go(func() {
		remote := raw.RemoteAddr().String()
		if err := m.receive(raw); err != nil {
			m.countRejection(err)
			m.untrack(raw)
			raw.Close()
			// Do not report streams that fail because the Mux is shutting down.
			if _, refused := errors.AsType[*Refused](err); refused || m.done.Err() == nil {
				m.cfg.OnAcceptError(remote, err)
			}
		}
	})
}

// receive runs the acceptor's side of the handshake and passes the stream to its
// listener.
func (m *Mux) receive(raw net.Conn) error {
	conn, h, slot, err := m.handshake(raw)
	m.mu.Lock()
	m.pending = slices.DeleteFunc(m.pending, func(c net.Conn) bool { return c == raw })
	m.mu.Unlock()
	if err != nil {
		if slot != nil {
			slot.release()
		}
		return err
	}
	slot.add(&Conn{Conn: conn, Kind: h.kind, Peer: h.from, mux: m, raw: raw})
	return nil
}

// handshake reads the hello, checks it and answers. If it returns a listener, it has
// reserved a place for the stream there.
func (m *Mux) handshake(raw net.Conn) (net.Conn, hello, *listener, error) {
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
	m.notifyPeerAddress(own, h.from, h.at)
	slot, refused := m.admit(own, h)
	if refused != nil {
		return fail(m.sendRefusal(conn, own, h, refused, refused))
	}
	m.cfg.OnStream(Met{Conn: raw, Advertised: h.at, Targeted: h.to != ""})
	b, err := reply{from: own, at: m.AdvertiseAddr()}.encode()
	if err == nil {
		_, err = conn.Write(b)
	}
	if err == nil {
		err = raw.SetDeadline(time.Time{})
	}
	if err == nil && !m.updateStream(raw, stream{kind: h.kind}) {
		err = net.ErrClosed
	}
	if err != nil {
		return nil, h, slot, fmt.Errorf("%s stream from node %q: %w", h.kind, h.from.Node, err)
	}
	return conn, h, slot, nil
}

// updateStream updates the record of a stream. It returns false if the stream has been closed.
func (m *Mux) updateStream(raw net.Conn, s stream) bool {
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
		return refuse(CodeBadVersion, "node %q uses version %d of the node protocol, not %d: run compatible releases",
			own.Node, version, ve.got)
	}
	return refuse(CodeBadPreamble, "this is a node port, and %s", err)
}

// sendRefusal tries to send a refusal and returns the error to report locally.
func (m *Mux) sendRefusal(conn net.Conn, own Identity, h hello, refused *Refused, cause error) error {
	b, err := reply{refused: refused, from: own, at: m.AdvertiseAddr()}.encode()
	if errors.Is(cause, errHTTP) {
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

// admit runs Config.Vet, the built-in checks and Config.Admit, and then reserves a place
// with the listener.
func (m *Mux) admit(own Identity, h hello) (*listener, *Refused) {
	if r := m.cfg.Vet(h.from); r != nil {
		return nil, r
	}
	if r := checkPeer(own, h.from); r != nil {
		return nil, r
	}
	if r := m.checkTarget(own, h); r != nil {
		return nil, r
	}
	if !h.kind.known() {
		return nil, refuse(CodeKindRefused, "node %q does not support streams of %s", own.Node, h.kind)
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
		return nil, refuse(CodeKindRefused, "node %q does not accept %s streams at the moment", own.Node, h.kind)
	}
	if !l.reserve() {
		return nil, refuse(CodeOverloaded, "node %q already has %d %s streams waiting: retry later", own.Node, queueMax, h.kind)
	}
	return l, nil
}
