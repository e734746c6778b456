package gossip

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"net/netip"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/transport"
)

const (
	packetMax  = 64 << 10 // larger than any packet that memberlist sends
	streamsMax = 64       // open accepted streams; beyond that, the oldest is closed
)

// wire implements memberlist.Transport over the node port.
type wire struct {
	cfg     Config
	ctx     context.Context
	own     netip.AddrPort // the advertised address
	packets chan *memberlist.Packet
	streams chan net.Conn
	end     context.CancelFunc
	running sync.WaitGroup
	lobby   *wire // on a member, receives the streams of nodes without a cluster; may be nil

	mu       sync.Mutex
	conns    map[net.Conn]bool // open streams in use by memberlist
	accepted []net.Conn        // streams opened by other nodes, oldest first
}

// newWire returns a wire that ends with ctx, or at Shutdown.
func newWire(ctx context.Context, cfg Config, own netip.AddrPort) *wire {
	w := &wire{
		cfg: cfg, own: own, conns: map[net.Conn]bool{},
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	w.ctx, w.end = context.WithCancel(ctx)
	return w
}

// listen starts to receive from the node port. It counts packets in received.
func (w *wire) listen(received *atomic.Uint64) error {
	socket := w.cfg.Mux.PacketConn()
	if err := socket.SetReadDeadline(time.Time{}); err != nil { // an earlier wire may have left a deadline
		w.end()
		return fmt.Errorf("gossip: %w", err)
	}
	listener := w.cfg.Mux.Accept(transport.KindGossip)
	w.running.Go(func() { // Shutdown waits for it, because the next wire uses the same socket
		<-w.ctx.Done()
		listener.Close()
		socket.SetReadDeadline(time.Unix(1, 0)) // unblocks receive; the socket belongs to the Mux
	})
	w.running.Go(func() { w.receive(socket, received) })
	w.running.Go(func() { w.accept(listener) })
	return nil
}

func (w *wire) receive(socket net.PacketConn, received *atomic.Uint64) {
	buffer := make([]byte, packetMax)
	for w.ctx.Err() == nil {
		n, from, err := socket.ReadFrom(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // an ICMP error caused by an earlier send, or the shutdown
			w.pause()
			continue
		}
		if w.isForLobby(buffer[:n]) {
			continue // the sender falls back to a TCP probe
		}
		received.Add(1)
		if w.cfg.Keys == nil && isCompressed(buffer[:n]) {
			continue
		}
		packet := &memberlist.Packet{Buf: append([]byte(nil), buffer[:n]...), From: from, Timestamp: time.Now()}
		select {
		case w.packets <- packet:
		case <-w.ctx.Done():
		}
	}
}

// isForLobby reports whether a member has received the packet of a node that is not in a cluster yet.
func (w *wire) isForLobby(packet []byte) bool {
	_, label, _ := memberlist.RemoveLabelHeaderFromPacket(packet) // memberlist reports an invalid header
	return w.lobby != nil && label == w.lobby.cfg.Cluster
}

func (w *wire) pause() {
	select {
	case <-time.After(10 * time.Millisecond):
	case <-w.ctx.Done():
	}
}

func (w *wire) accept(listener net.Listener) {
	for {
		conn, err := listener.Accept()
		if err != nil {
			return // closed
		}
		if w.leaksLoopback(conn) {
			conn.Close()
			continue
		}
		to := w
		if peer, _ := transport.PeerOf(conn); w.lobby != nil && peer.ClusterID == "" {
			to = w.lobby
		}
		conn = to.track(conn)
		to.limitAccepted(conn)
		select {
		case to.streams <- conn:
		case <-w.ctx.Done():
			conn.Close()
		}
	}
}

// limitAccepted closes the oldest accepted stream if there are too many. Normally, a
// stream lasts only one round trip.
func (w *wire) limitAccepted(conn net.Conn) {
	w.mu.Lock()
	var oldest net.Conn
	w.accepted = append(w.accepted, conn)
	if len(w.accepted) > streamsMax {
		oldest = w.accepted[0]
	}
	w.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
}

// stream is a connection that is closed when the wire shuts down. Each side sends one
// message. It must not be read concurrently.
type stream struct {
	net.Conn
	wire    *wire
	in      io.Reader
	checked bool // initially true with encryption, because peers with the key are trusted
}

// Read checks a plain message before it returns the first byte.
func (s *stream) Read(b []byte) (int, error) {
	if !s.checked {
		in, err := checkStream(s.in)
		if err != nil {
			return 0, err
		}
		s.in, s.checked = in, true
	}
	return s.in.Read(b)
}

func (s *stream) Close() error {
	s.wire.mu.Lock()
	delete(s.wire.conns, s)
	s.wire.accepted = slices.DeleteFunc(s.wire.accepted, func(c net.Conn) bool { return c == s })
	s.wire.mu.Unlock()
	return s.Conn.Close()
}

func (w *wire) track(conn net.Conn) net.Conn {
	s := &stream{Conn: conn, wire: w, in: io.LimitReader(conn, streamBytesMax), checked: w.cfg.Keys != nil}
	w.mu.Lock()
	w.conns[s] = true
	w.mu.Unlock()
	return s
}

func (w *wire) closeStreams() {
	w.mu.Lock()
	conns := make([]net.Conn, 0, len(w.conns))
	for conn := range w.conns {
		conns = append(conns, conn)
	}
	w.mu.Unlock()
	for _, conn := range conns {
		conn.Close()
	}
}

// FinalAdvertiseAddr returns the advertised address.
func (w *wire) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return w.own.Addr().AsSlice(), int(w.own.Port()), nil
}

// WriteTo sends one packet.
func (w *wire) WriteTo(b []byte, addr string) (time.Time, error) {
	return time.Now(), w.cfg.Mux.SendPacket(w.ctx, b, addr)
}

// PacketCh returns received packets.
func (w *wire) PacketCh() <-chan *memberlist.Packet { return w.packets }

// DialTimeout opens a stream.
func (w *wire) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
	ctx, cancel := context.WithTimeout(w.ctx, timeout)
	defer cancel()
	conn, err := w.cfg.Mux.Dial(ctx, transport.KindGossip, addr)
	if err != nil {
		return nil, err
	}
	if w.leaksLoopback(conn) {
		conn.Close()
		return nil, errLoopback
	}
	tracked := w.track(conn)
	if w.ctx.Err() != nil {
		tracked.Close()
		return nil, net.ErrClosed
	}
	return tracked, nil
}

// StreamCh returns accepted streams.
func (w *wire) StreamCh() <-chan net.Conn { return w.streams }

// Shutdown stops receiving and closes the streams.
func (w *wire) Shutdown() error {
	w.end()
	w.closeStreams()
	w.running.Wait()
	w.closeStreams()
	return nil
}
