package cluster

import (
	"net"

	"github.com/holdfast-cluster/holdfast/transport"
)

// hurryingListener calls hurry for each node that forwards an HTTP request to this one. The leader may
// delay a standby's log entries to send them in batches. But a node that has forwarded a read waits until
// its state is as new as the leader's, so hurry makes the leader send that node's entries at once.
type hurryingListener struct {
	net.Listener
	hurry func(instance string)
}

// Accept implements net.Listener.
func (l hurryingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if stream, ok := conn.(*transport.Conn); ok {
		return &hurryingConn{Conn: stream, hurry: l.hurry}, err
	}
	return conn, err
}

type hurryingConn struct {
	*transport.Conn
	hurry func(instance string)
}

// Read implements net.Conn.
func (c *hurryingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.hurry(c.Peer.Instance)
	}
	return n, err
}

// NetConn returns the stream, for [transport.PeerOf].
func (c *hurryingConn) NetConn() net.Conn { return c.Conn }
