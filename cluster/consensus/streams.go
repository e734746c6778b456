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
	open map[string]*acceptedStreams // by instance

	generations generations
	transfers   transfers
	bulk        atomic.Uint64 // see [Runtime.BulkReceived]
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
		return s.track(conn, peer.Instance), nil
	}
}

// acceptedStreams is the set of open streams that one server has dialed to this node.
type acceptedStreams struct {
	streams        map[*trackedStream]bool
	lastClosedRead time.Time // the latest time at which data arrived on a stream that is now closed
}

// An open stream counts as dead if its last data is at least abandonedAfter older than that of a closed stream
// from the same server. If a firewall has dropped a stream, this node never sees it close.
const abandonedAfter = time.Second

// connected reports whether a stream is open that the server may still be using.
func (a *acceptedStreams) connected() bool {
	for c := range a.streams {
		if a.lastClosedRead.Sub(c.lastRead()) < abandonedAfter {
			return true
		}
	}
	return false
}

// track wraps an accepted stream, and lists it as open until it is closed.
func (s *raftStreams) track(conn net.Conn, instance string) net.Conn {
	c := &trackedStream{Conn: conn, bulk: &s.bulk, opened: time.Now()}
	c.ended = sync.OnceFunc(func() { s.ended(instance, c) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.open[instance] == nil {
		s.open[instance] = &acceptedStreams{streams: map[*trackedStream]bool{}}
	}
	s.open[instance].streams[c] = true
	return c
}

// ended records the end of an accepted stream.
func (s *raftStreams) ended(instance string, c *trackedStream) {
	s.mu.Lock()
	from := s.open[instance]
	delete(from.streams, c)
	if read := c.lastRead(); read.After(from.lastClosedRead) {
		from.lastClosedRead = read
	}
	if len(from.streams) == 0 {
		delete(s.open, instance)
	}
	connected := from.connected()
	s.mu.Unlock()
	if !connected {
		s.onDisconnect()
	}
}

// connected reports whether a server has opened a stream that it may still be using.
func (s *raftStreams) connected(id raft.ServerID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.open[string(id)]
	return from != nil && from.connected()
}

// lastRead returns when data last arrived on an open stream of a server, or zero.
func (s *raftStreams) lastRead(id raft.ServerID) (last time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from := s.open[string(id)]; from != nil {
		for c := range from.streams {
			if read := c.lastRead(); read.After(last) {
				last = read
			}
		}
	}
	return last
}

// trackedStream is an accepted stream that records when data arrives. raft closes it as soon as a read fails.
type trackedStream struct {
	net.Conn
	ended  func()
	bulk   *atomic.Uint64
	read   atomic.Int64 // bytes of the current request
	opened time.Time
	readAt atomic.Int64 // when data last arrived, in nanoseconds since the stream was opened
}

// lastRead returns when data last arrived, or when the stream was opened.
func (c *trackedStream) lastRead() time.Time { return c.opened.Add(time.Duration(c.readAt.Load())) }

// Read implements net.Conn.
func (c *trackedStream) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.readAt.Store(int64(time.Since(c.opened)))
	}
	if c.read.Add(int64(n)) >= pieceBytes {
		c.bulk.Add(uint64(n))
	}
	return n, err
}

// Write sends the answer, which ends a request.
func (c *trackedStream) Write(b []byte) (int, error) {
	c.read.Store(0)
	return c.Conn.Write(b)
}

// BulkReceived returns a number that changes while a large raft request arrives. Heartbeats do not
// change it. It must not be called before Open.
func (r *Runtime) BulkReceived() uint64 { return r.server.Load().streams.bulk.Load() }

// Close implements net.Conn.
func (c *trackedStream) Close() error {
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

// Dial opens a stream to a server. The target has the form "instance@address"; see [targets].
func (s *raftStreams) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	instance, address, _ := strings.Cut(string(target), "@")
	to := transport.Target{Instance: instance, Address: address}
	stream := &dialedStream{
		instance: instance, transfers: &s.transfers, generations: &s.generations,
		dial: func() (net.Conn, error) { return s.dial(to, timeout) },
	}
	if err := stream.connect(); err != nil {
		return nil, err
	}
	return stream, nil
}

func (s *raftStreams) dial(to transport.Target, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	go func() { // cancel the dial on Close, because raft's shutdown waits for it
		select {
		case <-s.closed:
			cancel()
		case <-ctx.Done():
		}
	}()
	conn, err := s.port.DialTarget(ctx, transport.KindRaft, to)
	if err != nil {
		if ctx.Err() != nil {
			s.transfers.expire(to.Instance)
		}
		return nil, dialError{err}
	}
	select {
	case <-s.closed: // a raft server with a hanging disk may live on after Close
		conn.Close()
		return nil, net.ErrClosed
	default:
		return conn, nil
	}
}
