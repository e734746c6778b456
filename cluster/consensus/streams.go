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

// streamAdmission decides which raft streams are accepted.
type streamAdmission struct {
	ready     chan struct{} // closed when checkPeer is set
	checkPeer func(transport.Identity) error
}

func newStreamAdmission() streamAdmission { return streamAdmission{ready: make(chan struct{})} }

// Admit lets raft accept streams from now on. The given function checks the peer of each new stream; an error
// closes the stream. Admit must be called only once.
func (r *Runtime) Admit(enter func(transport.Identity) error) {
	r.streamAdmission.checkPeer = enter
	close(r.streamAdmission.ready)
}

// raftStreams implements raft.StreamLayer over the node port.
type raftStreams struct {
	net.Listener
	port         *transport.Mux
	admission    *streamAdmission
	onDisconnect func() // called when a peer's last stream has ended
	closed       chan struct{}
	closeOnce    sync.Once

	mu             sync.Mutex
	acceptedByPeer map[string]*acceptedStreams // by instance

	generations   streamGenerations
	largeRequests largeRequests
	bulkBytesRead atomic.Uint64 // see [Runtime.BulkReceived]
}

// Close makes Accept and Dial fail, also calls in progress.
func (s *raftStreams) Close() error {
	s.closeOnce.Do(func() { close(s.closed) })
	return s.Listener.Close()
}

// Accept returns the next admitted stream.
func (s *raftStreams) Accept() (net.Conn, error) {
	select {
	case <-s.admission.ready:
	case <-s.closed:
		return nil, net.ErrClosed
	}
	for {
		conn, err := s.Listener.Accept()
		if err != nil {
			return nil, err
		}
		peer, _ := transport.PeerOf(conn)
		if err := s.admission.checkPeer(peer); err != nil {
			conn.Close()
			continue
		}
		return s.track(conn, peer.Instance), nil
	}
}

// acceptedStreams is the set of open streams that one server has dialed to this node.
type acceptedStreams struct {
	streams          map[*trackedStream]bool
	lastReadOfClosed time.Time // the latest time at which data arrived on a stream that is now closed
}

// streamAbandonedAfter detects streams that a firewall has dropped, which this node never sees close. When a
// server's stream closes, its other streams count as dead if they fell silent at least this much earlier.
const streamAbandonedAfter = time.Second

// hasLiveStream reports whether a stream is open that the server may still be using.
func (a *acceptedStreams) hasLiveStream() bool {
	for c := range a.streams {
		if a.lastReadOfClosed.Sub(c.lastRead()) < streamAbandonedAfter {
			return true
		}
	}
	return false
}

// track wraps an accepted stream, and lists it as open until it is closed.
func (s *raftStreams) track(conn net.Conn, instance string) net.Conn {
	c := &trackedStream{Conn: conn, bulkBytesRead: &s.bulkBytesRead, openedAt: time.Now()}
	c.onClose = sync.OnceFunc(func() { s.untrack(instance, c) })
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.acceptedByPeer[instance] == nil {
		s.acceptedByPeer[instance] = &acceptedStreams{streams: map[*trackedStream]bool{}}
	}
	s.acceptedByPeer[instance].streams[c] = true
	return c
}

// untrack records the end of an accepted stream.
func (s *raftStreams) untrack(instance string, c *trackedStream) {
	s.mu.Lock()
	from := s.acceptedByPeer[instance]
	delete(from.streams, c)
	if read := c.lastRead(); read.After(from.lastReadOfClosed) {
		from.lastReadOfClosed = read
	}
	if len(from.streams) == 0 {
		delete(s.acceptedByPeer, instance)
	}
	connected := from.hasLiveStream()
	s.mu.Unlock()
	if !connected {
		s.onDisconnect()
	}
}

// isConnected reports whether a server has opened a stream that it may still be using.
func (s *raftStreams) isConnected(id raft.ServerID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	from := s.acceptedByPeer[string(id)]
	return from != nil && from.hasLiveStream()
}

// lastRead returns when data last arrived on an open stream of a server, or zero.
func (s *raftStreams) lastRead(id raft.ServerID) (last time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if from := s.acceptedByPeer[string(id)]; from != nil {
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
	onClose       func()
	bulkBytesRead *atomic.Uint64
	requestBytes  atomic.Int64 // bytes of the current request
	openedAt      time.Time
	lastReadNanos atomic.Int64 // when data last arrived, in nanoseconds since the stream was opened
}

// lastRead returns when data last arrived, or when the stream was opened.
func (c *trackedStream) lastRead() time.Time {
	return c.openedAt.Add(time.Duration(c.lastReadNanos.Load()))
}

// Read implements net.Conn.
func (c *trackedStream) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.lastReadNanos.Store(int64(time.Since(c.openedAt)))
	}
	if c.requestBytes.Add(int64(n)) >= chunkBytes {
		c.bulkBytesRead.Add(uint64(n))
	}
	return n, err
}

// Write sends the answer, which ends a request.
func (c *trackedStream) Write(b []byte) (int, error) {
	c.requestBytes.Store(0)
	return c.Conn.Write(b)
}

// BulkReceived returns a number that changes while a large raft request arrives. Heartbeats do not
// change it. It must not be called before Open.
func (r *Runtime) BulkReceived() uint64 { return r.server.Load().streams.bulkBytesRead.Load() }

// Close implements net.Conn.
func (c *trackedStream) Close() error {
	defer c.onClose()
	return c.Conn.Close()
}

// dialError means that no new stream to a server could be opened.
type dialError struct{ error }

// Unwrap returns the cause.
func (e dialError) Unwrap() error { return e.error }

// addressProvider gives raft's transport "instance@address" in place of an address, so that Dial knows
// whom to expect, and the pool keeps streams by instance (docs/internals/rules.md#s27). The addresses in
// the raft configuration are not enough: updating one needs a quorum, so raft must first reach
// the server at its new address.
type addressProvider func(instance string) transport.Target

// ServerAddr implements [raft.ServerAddressProvider]. It never fails, because raft would then
// dial the address in its configuration.
func (t addressProvider) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	to := t(string(id))
	return raft.ServerAddress(to.Instance + "@" + to.Address), nil
}

// Dial opens a stream to a server. The target has the form "instance@address"; see [addressProvider].
func (s *raftStreams) Dial(target raft.ServerAddress, timeout time.Duration) (net.Conn, error) {
	instance, address, _ := strings.Cut(string(target), "@")
	to := transport.Target{Instance: instance, Address: address}
	stream := &dialedStream{
		instance: instance, largeRequests: &s.largeRequests, generations: &s.generations,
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
			s.largeRequests.abortAllTo(to.Instance)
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
