package consensus

import (
	"context"
	"net"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/transport"
)

// admission decides which raft streams are accepted.
type admission struct {
	ready chan struct{} // closed when enter is set
	enter func(transport.Identity) error
}

func newAdmission() admission { return admission{ready: make(chan struct{})} }

// Admit lets raft accept streams from now on. It calls enter with the peer of each new
// stream; an error closes the stream. Admit must be called only once.
func (r *Runtime) Admit(enter func(transport.Identity) error) {
	r.admitted.enter = enter
	close(r.admitted.ready)
}

// raftStreams implements raft.StreamLayer over the node port.
type raftStreams struct {
	net.Listener
	port         *transport.Mux
	admitted     *admission
	onDisconnect func() // called when a peer's last stream has ended
	closed       chan struct{}
	once         sync.Once

	mu   sync.Mutex
	open map[string]int // open accepted streams, by instance

	transfers transfers
	bulk      atomic.Uint64 // see [Runtime.BulkReceived]
}

// Close makes Accept and Dial fail, also calls in progress.
func (s *raftStreams) Close() error {
	s.once.Do(func() { close(s.closed) })
	return s.Listener.Close()
}

// Accept returns the next admitted stream.
func (s *raftStreams) Accept() (net.Conn, error) {
	select {
	case <-s.admitted.ready:
	case <-s.closed:
		return nil, net.ErrClosed
	}
	for {
		conn, err := s.Listener.Accept()
		if err != nil {
			return nil, err
		}
		peer, _ := transport.PeerOf(conn)
		if err := s.admitted.enter(peer); err != nil {
			conn.Close()
			continue
		}
		return s.counted(conn, peer.Instance), nil
	}
}

// counted counts an accepted stream until it is closed.
func (s *raftStreams) counted(conn net.Conn, instance string) net.Conn {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.open[instance]++
	return &countedStream{Conn: conn, bulk: &s.bulk, ended: sync.OnceFunc(func() { s.ended(instance) })}
}

// ended records the end of an accepted stream.
func (s *raftStreams) ended(instance string) {
	s.mu.Lock()
	s.open[instance]--
	last := s.open[instance] == 0
	if last {
		delete(s.open, instance)
	}
	s.mu.Unlock()
	if last {
		s.onDisconnect()
	}
}

// from returns the number of open streams that a server has opened.
func (s *raftStreams) from(id raft.ServerID) int {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.open[string(id)]
}

// countedStream is an accepted stream. raft closes it as soon as reading fails.
type countedStream struct {
	net.Conn
	ended func()
	bulk  *atomic.Uint64
	read  atomic.Int64 // bytes of the current request
}

// Read implements net.Conn.
func (c *countedStream) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.read.Add(int64(n)) >= pieceBytes {
		c.bulk.Add(uint64(n))
	}
	return n, err
}

// Write sends the answer, which ends a request.
func (c *countedStream) Write(b []byte) (int, error) {
	c.read.Store(0)
	return c.Conn.Write(b)
}

// BulkReceived returns a number that changes while a large raft request arrives. Heartbeats do not
// change it. It must not be called before Open.
func (r *Runtime) BulkReceived() uint64 { return r.server.Load().streams.bulk.Load() }

// Close implements net.Conn.
func (c *countedStream) Close() error {
	defer c.ended()
	return c.Conn.Close()
}

// dialError means that no new stream to a server could be opened.
type dialError struct{ error }

// Unwrap returns the cause.
func (e dialError) Unwrap() error { return e.error }

// targets gives raft's transport "instance@address" in place of an address, so that Dial knows
// whom to expect, and the pool keeps streams by instance (docs/internals/rules.md#s27). The addresses in
// the raft configuration are not enough: updating one needs a quorum, so raft must first reach
// the server at its new address.
type targets func(instance string) transport.Target

// ServerAddr implements [raft.ServerAddressProvider]. It never fails, because raft would then
// dial the address in its configuration.
func (t targets) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	to := t(string(id))
	return raft.ServerAddress(to.Instance + "@" + to.Address), nil
}

// Dial opens a stream to a server that [targets] has named.
func (s *raftStreams) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	go func() { // raft stops only when its dials have ended
		select {
		case <-s.closed:
			cancel()
		case <-ctx.Done():
		}
	}()
	instance, address, _ := strings.Cut(string(target), "@")
	conn, err := s.port.DialTarget(ctx, transport.KindRaft, transport.Target{Instance: instance, Address: address})
	if err != nil {
		if ctx.Err() != nil {
			s.transfers.expire(instance)
		}
		return nil, dialError{err}
	}
	select {
	case <-s.closed: // a raft server with a hanging disk may live on after Close
		conn.Close()
		return nil, net.ErrClosed
	default:
		return &pacedStream{Conn: conn, instance: instance, transfers: &s.transfers}, nil
	}
}
