package scale

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/transport"
)

// meter counts what a node sends and receives. A message is a packet, or what a stream carries until its direction
// changes.
type meter struct {
	messages, bytes, streams atomic.Int64

	megabits atomic.Int64 // that all streams together can send in a second; 0 = no limit
	mu       sync.Mutex
	free     time.Time // when the link has sent all that waits
}

type meteredNetwork struct {
	transport.Network
	*meter
}

func (n meteredNetwork) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return n.wrap(n.Network.Dial(ctx, addr))
}

func (n meteredNetwork) Listen(addr string) (net.Listener, error) {
	l, err := n.Network.Listen(addr)
	return meteredListener{l, n.meter}, err
}

func (n meteredNetwork) ListenPacket(addr string) (net.PacketConn, error) {
	socket, err := n.Network.ListenPacket(addr)
	return meteredSocket{socket, n.meter}, err
}

func (m *meter) wrap(conn net.Conn, err error) (net.Conn, error) {
	if err != nil {
		return nil, err
	}
	m.streams.Add(1)
	return &meteredStream{Conn: conn, meter: m}, nil
}

func (m *meter) count(bytes int, isNew bool) {
	m.bytes.Add(int64(bytes))
	if isNew {
		m.messages.Add(1)
	}
}

type meteredListener struct {
	net.Listener
	*meter
}

func (l meteredListener) Accept() (net.Conn, error) { return l.wrap(l.Listener.Accept()) }

type meteredSocket struct {
	net.PacketConn
	*meter
}

func (s meteredSocket) WriteTo(b []byte, to net.Addr) (int, error) {
	s.count(len(b), true)
	return s.PacketConn.WriteTo(b, to)
}

func (s meteredSocket) ReadFrom(b []byte) (int, net.Addr, error) {
	n, from, err := s.PacketConn.ReadFrom(b)
	s.count(n, err == nil)
	return n, from, err
}

type meteredStream struct {
	net.Conn
	*meter
	direction atomic.Int32 // 'r' or 'w'
	closed    sync.Once
}

func (s *meteredStream) Read(b []byte) (int, error) {
	n, err := s.Conn.Read(b)
	s.count(n, n > 0 && s.direction.Swap('r') != 'r')
	return n, err
}

func (s *meteredStream) Write(b []byte) (int, error) {
	s.count(len(b), s.direction.Swap('w') != 'w')
	s.awaitLink(len(b))
	return s.Conn.Write(b)
}

func (s *meteredStream) Close() error {
	s.closed.Do(func() { s.streams.Add(-1) })
	return s.Conn.Close()
}
