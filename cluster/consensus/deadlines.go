package consensus

import (
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/raft"
)

// Time limits of raft's requests.
const (
	requestTimeout       = 10 * time.Second // time limit of a small request
	chunkBytes           = 16 << 10         // each chunk of a large request extends its deadline by a second
	sendQueueMaxBytes    = 4 << 20          // most bytes that the kernel is assumed to queue for sending
	snapshotStallTimeout = 30 * time.Second // a follower aborts a snapshot after this long without data
)

// dialedStream is an outgoing raft stream whose deadline is extended while data flows. raft gives a request of
// 64 entries, up to 32 MiB, the same time as a heartbeat, and then starts over; on a slow link it would never
// finish. Here each written chunk renews the deadline. A write returns when the kernel has queued the data, so
// the deadline also allows for sending that queue at 128 kbit/s.
//
// A connection may die while it sits in raft's pool. So before a request, the stream dials again if its
// connection has been idle for long, or [streamGenerations] has invalidated it.
type dialedStream struct {
	net.Conn
	instance      string
	largeRequests *largeRequests
	requestBytes  int // bytes of the current request

	dial        func() (net.Conn, error)
	generations *streamGenerations
	generation  uint64    // the server's generation when Conn was dialed
	lastUsed    time.Time // when Conn was dialed or last read from
	dialErr     error     // why Conn could not be replaced
}

// connect dials a new connection, and then closes the previous one. In the other order, the follower might see its
// last stream from the leader end, and suspect that the leader has died.
func (s *dialedStream) connect() error {
	generation := s.generations.current(raft.ServerID(s.instance))
	conn, err := s.dial()
	if err != nil {
		return err
	}
	if s.Conn != nil {
		s.Conn.Close()
	}
	s.Conn = conn
	s.generation = generation
	s.lastUsed = time.Now()
	return nil
}

// SetDeadline prepares the stream for a request: raft calls it once before each. It ignores raft's deadline.
func (s *dialedStream) SetDeadline(time.Time) error {
	s.endRequest()
	if time.Since(s.lastUsed) > streamMaxIdle || s.generation != s.generations.current(raft.ServerID(s.instance)) {
		s.dialErr = s.connect() // Write returns this error, because raft ignores that of SetDeadline
	}
	return s.Conn.SetDeadline(time.Now().Add(requestTimeout))
}

// Write implements net.Conn.
func (s *dialedStream) Write(b []byte) (sent int, err error) {
	if s.dialErr != nil {
		return 0, s.dialErr
	}
	for piece := range slices.Chunk(b, chunkBytes) {
		s.requestBytes += len(piece)
		if s.requestBytes >= chunkBytes {
			s.largeRequests.streams.Store(s, s.Conn)
			queued := time.Duration(min(s.requestBytes, sendQueueMaxBytes)/chunkBytes) * time.Second
			s.Conn.SetDeadline(time.Now().Add(requestTimeout + queued))
		}
		n, err := s.Conn.Write(piece)
		if sent += n; err != nil {
			s.generations.invalidateAfterFailure(raft.ServerID(s.instance), s.generation)
			return sent, err
		}
	}
	return sent, nil
}

// Read implements net.Conn.
func (s *dialedStream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.endRequest()
	s.lastUsed = time.Now()
	if err != nil {
		s.generations.invalidateAfterFailure(raft.ServerID(s.instance), s.generation)
	}
	return n, err
}

// Close implements net.Conn.
func (s *dialedStream) Close() error {
	s.largeRequests.streams.Delete(s)
	return s.Conn.Close()
}

func (s *dialedStream) endRequest() {
	if s.requestBytes >= chunkBytes {
		s.largeRequests.streams.Delete(s)
	}
	s.requestBytes = 0
}

// largeRequests is the set of streams with a large request in progress, each with its connection.
type largeRequests struct{ streams sync.Map }

// abortAllTo aborts the large requests to an instance. It is called when a dial or a heartbeat times out, which shows
// that the server is gone rather than slow. A timeout of another small request does not show that, because the
// request may have waited behind a snapshot.
func (t *largeRequests) abortAllTo(instance string) {
	for key, value := range t.streams.Range {
		s, _ := key.(*dialedStream)
		if conn, ok := value.(net.Conn); ok && s.instance == instance {
			conn.SetDeadline(time.Now())
		}
	}
}

// stallDetectingReader reads a snapshot from the leader, and gives up if no data arrives for
// snapshotStallTimeout. raft reads on its main thread and without a deadline. If the leader vanished, the
// follower could otherwise not vote for as long as the stream stays open.
type stallDetectingReader struct {
	io.Reader
	onStall       func() // called on a stall; must make Read return
	bytesReceived *atomic.Int64
}

// Read implements io.Reader.
func (r stallDetectingReader) Read(b []byte) (int, error) {
	defer time.AfterFunc(snapshotStallTimeout, r.onStall).Stop()
	n, err := r.Reader.Read(b)
	r.bytesReceived.Add(int64(n))
	return n, err
}
