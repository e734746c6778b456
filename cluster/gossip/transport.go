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
	packetBytesMax     = 64 << 10 // larger than any packet that memberlist sends
	acceptedStreamsMax = 64       // open accepted streams; beyond that, the oldest is closed
)

// portTransport implements memberlist.Transport over the node port.
type portTransport struct {
	cfg        Config
	ctx        context.Context
	ownAddress netip.AddrPort // the advertised address
	packets    chan *memberlist.Packet
	streams    chan net.Conn
	cancel     context.CancelFunc
	goroutines sync.WaitGroup
	lobby      *portTransport // on a member, receives the streams of nodes without a cluster; may be nil

	mu              sync.Mutex
	openStreams     map[net.Conn]bool // open streams in use by memberlist
	acceptedStreams []net.Conn        // streams opened by other nodes, oldest first
}

// newPortTransport returns a transport that ends with ctx, or at Shutdown.
func newPortTransport(ctx context.Context, cfg Config, own netip.AddrPort) *portTransport {
	w := &portTransport{
		cfg: cfg, ownAddress: own, openStreams: map[net.Conn]bool{},
		packets: make(chan *memberlist.Packet), streams: make(chan net.Conn),
	}
	w.ctx, w.cancel = context.WithCancel(ctx)
	return w
}

// listen starts to receive from the node port. It counts packets in received.
func (w *portTransport) listen(received *atomic.Uint64) error {
	socket := w.cfg.Mux.PacketConn()
	if err := socket.SetReadDeadline(time.Time{}); err != nil { // an earlier transport may have left a deadline
		w.cancel()
		return fmt.Errorf("gossip: %w", err)
	}
	listener := w.cfg.Mux.Accept(transport.KindGossip)
	w.goroutines.Go(func() { // Shutdown waits for it, because the next transport uses the same socket
		<-w.ctx.Done()
		listener.Close()
		socket.SetReadDeadline(time.Unix(1, 0)) // unblocks receive; the socket belongs to the Mux
	})
	w.goroutines.Go(func() { w.receivePackets(socket, received) })
	w.goroutines.Go(func() { w.acceptStreams(listener) })
	return nil
}

func (w *portTransport) receivePackets(socket net.PacketConn, received *atomic.Uint64) {
	buffer := make([]byte, packetBytesMax)
	for w.ctx.Err() == nil {
		n, from, err := socket.ReadFrom(buffer)
		if errors.Is(err, net.ErrClosed) {
			return
		}
		if err != nil { // an ICMP error caused by an earlier send, or the shutdown
			w.pauseAfterError()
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
func (w *portTransport) isForLobby(packet []byte) bool {
	_, label, _ := memberlist.RemoveLabelHeaderFromPacket(packet) // memberlist reports an invalid header
	return w.lobby != nil && label == w.lobby.cfg.Cluster
}

func (w *portTransport) pauseAfterError() {
	select {
	case <-time.After(10 * time.Millisecond):
	case <-w.ctx.Done():
	}
}

func (w *portTransport) acceptStreams(listener net.Listener) {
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
		conn = to.trackStream(conn)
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
func (w *portTransport) limitAccepted(conn net.Conn) {
	w.mu.Lock()
	var oldest net.Conn
	w.acceptedStreams = append(w.acceptedStreams, conn)
	if len(w.acceptedStreams) > acceptedStreamsMax {
		oldest = w.acceptedStreams[0]
	}
	w.mu.Unlock()
	if oldest != nil {
		oldest.Close()
	}
}

// trackedStream is a connection that is closed when its transport shuts down. Each side sends one message.
// It must not be read concurrently.
type trackedStream struct {
	net.Conn
	transport *portTransport
	reader    io.Reader
	validated bool // initially true with encryption, because peers with the key are trusted
}

// Read checks a plain message before it returns the first byte.
func (s *trackedStream) Read(b []byte) (int, error) {
	if !s.validated {
		in, err := checkStream(s.reader)
		if err != nil {
			return 0, err
		}
		s.reader, s.validated = in, true
	}
	return s.reader.Read(b)
}

func (s *trackedStream) Close() error {
	s.transport.mu.Lock()
	delete(s.transport.openStreams, s)
	s.transport.acceptedStreams = slices.DeleteFunc(s.transport.acceptedStreams, func(c net.Conn) bool { return c == s })
	s.transport.mu.Unlock()
	return s.Conn.Close()
}

func (w *portTransport) trackStream(conn net.Conn) net.Conn {
	s := &trackedStream{
		Conn: conn, transport: w, reader: io.LimitReader(conn, streamBytesMax), validated: w.cfg.Keys != nil,
	}
	w.mu.Lock()
	w.openStreams[s] = true
	w.mu.Unlock()
	return s
}

func (w *portTransport) closeStreams() {
	w.mu.Lock()
	conns := make([]net.Conn, 0, len(w.openStreams))
	for conn := range w.openStreams {
		conns = append(conns, conn)
	}
	w.mu.Unlock()
	for _, conn := range conns {
		conn.Close()
	}
}

// FinalAdvertiseAddr returns the advertised address.
func (w *portTransport) FinalAdvertiseAddr(string, int) (net.IP, int, error) {
	return w.ownAddress.Addr().AsSlice(), int(w.ownAddress.Port()), nil
}

// WriteTo sends one packet.
func (w *portTransport) WriteTo(b []byte, addr string) (time.Time, error) {
	return time.Now(), w.cfg.Mux.SendPacket(w.ctx, b, addr)
}

// PacketCh returns received packets.
func (w *portTransport) PacketCh() <-chan *memberlist.Packet { return w.packets }

// DialTimeout opens a stream.
func (w *portTransport) DialTimeout(addr string, timeout time.Duration) (net.Conn, error) {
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
	tracked := w.trackStream(conn)
	if w.ctx.Err() != nil {
		tracked.Close()
		return nil, net.ErrClosed
	}
	return tracked, nil
}

// StreamCh returns accepted streams.
func (w *portTransport) StreamCh() <-chan net.Conn { return w.streams }

// Shutdown stops receiving and closes the streams.
func (w *portTransport) Shutdown() error {
	w.cancel()
	w.closeStreams()
	w.goroutines.Wait()
	w.closeStreams()
	return nil
}
