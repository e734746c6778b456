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
	requestTimeout = 10 * time.Second // of a small request
	pieceBytes     = 16 << 10         // a large request gets another second for each piece
	queuedMax      = 4 << 20          // written bytes that may still be on their way
	snapshotStall  = 30 * time.Second // a follower gives up a snapshot of which nothing arrives
)

// pacedStream is a dialed stream whose deadline depends on progress. raft gives 64 entries, which
// may have 32 MiB, the same time as a heartbeat, and then starts over; on a slow link it would never
// finish. Here each written piece renews the deadline. A write ends when the kernel has queued the
// data, so the deadline also allows for sending that queue at 128 kbit/s.
//
// The stream may be dead after its time in raft's pool. So it replaces its connection before a request,
// if that has been idle for long or is of an earlier generation.
type pacedStream struct {
	net.Conn
	instance  string
	transfers *transfers
	written   int // bytes of the current request

	dial        func() (net.Conn, error)
	generations *generations
	generation  uint64    // in which Conn was dialed
	used        time.Time // when Conn was dialed or last read from
	broken      error     // why Conn could not be replaced
}

// connect dials a connection, and then closes the previous one. In the other order, the server might
// see the last stream of its leader end.
func (s *pacedStream) connect() error {
	generation := s.generations.of(raft.ServerID(s.instance))
	conn, err := s.dial()
	if err != nil {
		return err
	}
	if s.Conn != nil {
		s.Conn.Close()
	}
	s.Conn = conn
	s.generation = generation
	s.used = time.Now()
	return nil
}

// SetDeadline begins a request.
func (s *pacedStream) SetDeadline(time.Time) error {
	s.endTransfer()
	if time.Since(s.used) > staleAfter || s.generation != s.generations.of(raft.ServerID(s.instance)) {
		s.broken = s.connect() // for Write, because raft ignores an error here
	}
	return s.Conn.SetDeadline(time.Now().Add(requestTimeout))
}

// Write implements net.Conn.
func (s *pacedStream) Write(b []byte) (sent int, err error) {
	if s.broken != nil {
		return 0, s.broken
	}
	for piece := range slices.Chunk(b, pieceBytes) {
		if s.written += len(piece); s.written >= pieceBytes {
			s.transfers.streams.Store(s, s.Conn)
			queued := time.Duration(min(s.written, queuedMax)/pieceBytes) * time.Second
			s.Conn.SetDeadline(time.Now().Add(requestTimeout + queued))
		}
		n, err := s.Conn.Write(piece)
		if sent += n; err != nil {
			s.generations.failed(raft.ServerID(s.instance), s.generation)
			return sent, err
		}
	}
	return sent, nil
}

// Read implements net.Conn.
func (s *pacedStream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.endTransfer()
	s.used = time.Now()
	if err != nil {
		s.generations.failed(raft.ServerID(s.instance), s.generation)
	}
	return n, err
}

// Close implements net.Conn.
func (s *pacedStream) Close() error {
	s.transfers.streams.Delete(s)
	return s.Conn.Close()
}

func (s *pacedStream) endTransfer() {
	if s.written >= pieceBytes {
		s.transfers.streams.Delete(s)
	}
	s.written = 0
}

// transfers is the set of streams with a large request in progress, each with its connection.
type transfers struct{ streams sync.Map }

// expire makes the large requests to an instance fail. It is for a server that is gone rather than slow,
// because it takes no stream or answers no heartbeat. Other small requests prove nothing: they may wait
// behind a snapshot.
func (t *transfers) expire(instance string) {
	for key, value := range t.streams.Range {
		s, _ := key.(*pacedStream)
		if conn, ok := value.(net.Conn); ok && s.instance == instance {
			conn.SetDeadline(time.Now())
		}
	}
}

// watchedReader reads a snapshot from the leader. raft does so on its main thread and without a
// deadline, so a follower would not vote for as long as the stream of a vanished leader stays open.
type watchedReader struct {
	io.Reader
	stalled  func() // must make Read return
	received *atomic.Int64
}

// Read implements io.Reader.
func (r watchedReader) Read(b []byte) (int, error) {
	defer time.AfterFunc(snapshotStall, r.stalled).Stop()
	n, err := r.Reader.Read(b)
	r.received.Add(int64(n))
	return n, err
}
