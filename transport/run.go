package transport

import (
	"context"
	"errors"
	"fmt"
	"net"
	"time"
)

// Backoff of the accept loop after errors, such as too many open files.
const (
	acceptBackoffMin = 5 * time.Millisecond
	acceptBackoffMax = time.Second
)

// Run accepts streams until ctx ends. Then it closes the port, all listeners and all
// streams, and returns nil once its goroutines have ended. It returns an error if the
// port is not bound, if Run was called before, or if the port fails.
func (m *Mux) Run(ctx context.Context) error {
	m.mu.Lock()
	tcp := m.tcp
	alreadyStarted := m.started
	m.started = true
	m.mu.Unlock()
	if tcp == nil {
		return errors.New("transport: Run before Bind")
	}
	if alreadyStarted {
		return errors.New("transport: Run called twice")
	}
	closed := make(chan struct{})
	stop := context.AfterFunc(ctx, func() {
		m.shutdown()
		close(closed)
	})
	err := m.acceptLoop(ctx, tcp)
	if !stop() {
		<-closed // wait for the first shutdown: a second Close would return before the port is released
	}
	m.shutdown()
	m.handshakeGroup.Wait()
	return err
}

// Close shuts the Mux down without waiting. It is for a Mux that is bound but not
// running. It may be called more than once.
func (m *Mux) Close() error {
	m.shutdown()
	return nil
}

func (m *Mux) acceptLoop(ctx context.Context, tcp net.Listener) error {
	backoff := acceptBackoffMin
	for {
		raw, err := tcp.Accept()
		if err == nil {
			backoff = acceptBackoffMin
			m.startHandshake(raw)
			continue
		}
		if ctx.Err() != nil || m.lifetimeCtx.Err() != nil {
			return nil
		}
		if errors.Is(err, net.ErrClosed) {
			return fmt.Errorf("node port %s: %w", tcp.Addr(), err)
		}
		m.cfg.OnAcceptError(tcp.Addr().String(), fmt.Errorf("accept on the node port: %w", err))
		select {
		case <-ctx.Done():
		case <-time.After(backoff):
		}
		backoff = min(2*backoff, acceptBackoffMax)
	}
}

// shutdown closes everything. It may be called more than once.
func (m *Mux) shutdown() {
	m.cancelLifetime()
	m.mu.Lock()
	tcp, udp := m.tcp, m.udp
	listeners := make([]*listener, 0, len(m.listeners))
	for _, l := range m.listeners {
		listeners = append(listeners, l)
	}
	m.mu.Unlock()
	if tcp != nil {
		tcp.Close()
		udp.Close()
	}
	for _, l := range listeners {
		l.Close()
	}
	m.CloseAllStreams()
}

// CloseStreams closes all open streams of one kind. It must be called before that
// protocol is restarted.
func (m *Mux) CloseStreams(kind Kind) {
	m.closeStreams(func(s streamInfo) bool { return s.kind == kind })
}

// Supersede drops outdated connections to a peer that has restarted or moved. It closes the streams that
// were dialed to the peer's former processes, and cancels pending dials to any address of the peer but the
// given one.
//
// Suppose that node B's machine vanishes, and B restarts elsewhere with the same data directory. Nothing
// resets node A's connections to the old machine, so A's calls on them would otherwise wait for their
// timeouts.
func (m *Mux) Supersede(peer Identity, at string) {
	m.mu.Lock()
	for d := range m.pendingDials {
		if d.target.Instance == peer.Instance && d.target.Address != at {
			d.cancel()
		}
	}
	m.mu.Unlock()
	m.closeStreams(func(s streamInfo) bool { return s.instance == peer.Instance && s.process != peer.Process })
}

// streamInfo describes an open stream.
type streamInfo struct {
	kind              Kind   // 0 during the handshake of an accepted stream
	instance, process string // the peer's ids; set after the handshake, if this node dialed a specific instance
}

func (m *Mux) closeStreams(matches func(streamInfo) bool) {
	m.mu.Lock()
	var conns []net.Conn
	for c, s := range m.streams {
		if matches(s) {
			conns = append(conns, c)
			delete(m.streams, c)
		}
	}
	m.mu.Unlock()
	for _, c := range conns {
		c.Close()
	}
}

// trackStream records an open stream. If the Mux is shut down, it closes the stream and returns
// false.
func (m *Mux) trackStream(raw net.Conn, s streamInfo) bool {
	m.mu.Lock()
	// shutdown cancels the context first, and then closes the recorded streams. Checking under the lock
	// ensures that either shutdown or this function closes the stream.
	ended := m.lifetimeCtx.Err() != nil
	if !ended {
		m.streams[raw] = s
	}
	m.mu.Unlock()
	if ended {
		raw.Close()
	}
	return !ended
}

func (m *Mux) untrackStream(raw net.Conn) {
	m.mu.Lock()
	defer m.mu.Unlock()
	delete(m.streams, raw)
}
