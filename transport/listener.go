package transport

import (
	"fmt"
	"net"
	"sync"
)

// Accept returns the listener for streams of one kind, which are of type *Conn. It
// returns the same listener until that one is closed, and then a new one. Streams of a
// kind without an open listener are refused.
func (m *Mux) Accept(kind Kind) net.Listener {
	m.mu.Lock()
	l := m.listeners[kind]
	if l == nil || l.isClosed() {
		l = &listener{
			mux:    m,
			kind:   kind,
			queue:  make(chan *Conn, acceptQueueMax),
			closed: make(chan struct{}),
		}
		m.listeners[kind] = l
	}
	m.mu.Unlock()
	if m.lifetimeCtx.Err() != nil {
		l.Close() // shutdown may have missed this listener
	}
	return l
}

// listener is a bounded queue of accepted streams. A slot is reserved before the handshake accepts the
// stream, so adding the stream never blocks.
type listener struct {
	mux    *Mux
	kind   Kind
	queue  chan *Conn
	closed chan struct{} // closed while mu is held

	mu            sync.Mutex
	reservedSlots int // slots in the queue that are filled, or promised to a handshake
}

func (l *listener) isClosed() bool {
	select {
	case <-l.closed:
		return true
	default:
		return false
	}
}

// reserveSlot claims room in the queue for one stream. It returns false if the queue is full.
func (l *listener) reserveSlot() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.reservedSlots >= acceptQueueMax {
		return false
	}
	l.reservedSlots++
	return true
}

// releaseSlot frees the room that reserveSlot has claimed.
func (l *listener) releaseSlot() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.reservedSlots--
}

// enqueue puts a stream into its reserved slot, or closes it if the listener is closed.
func (l *listener) enqueue(c *Conn) {
	l.mu.Lock()
	open := !l.isClosed()
	if open {
		l.queue <- c // never blocks: the slot is reserved
	}
	l.mu.Unlock()
	if !open {
		c.Close()
	}
}

// Accept returns the next stream.
func (l *listener) Accept() (net.Conn, error) {
	if l.isClosed() {
		return nil, l.errClosed()
	}
	select {
	case c := <-l.queue:
		l.releaseSlot()
		return c, nil
	case <-l.closed:
		return nil, l.errClosed()
	}
}

func (l *listener) errClosed() error {
	return fmt.Errorf("listener for %s streams: %w", l.kind, net.ErrClosed)
}

// Close stops the listener and closes the waiting streams. It may be called more than
// once.
func (l *listener) Close() error {
	l.mu.Lock()
	if l.isClosed() {
		l.mu.Unlock()
		return nil
	}
	close(l.closed)
	l.mu.Unlock()
	for {
		select {
		case c := <-l.queue:
			c.Close()
		default:
			return nil
		}
	}
}

// Addr returns the address that the Mux advertises.
func (l *listener) Addr() net.Addr { return advertisedAddr(l.mux.AdvertiseAddr()) }

// advertisedAddr is an address, possibly with a host name.
type advertisedAddr string

// Network returns "tcp".
func (advertisedAddr) Network() string { return "tcp" }

// String returns "host:port".
func (a advertisedAddr) String() string { return string(a) }
