package cluster

import (
	"net"

	"github.com/holdfast-cluster/holdfast/transport"
)

// notifyingListener calls onRead whenever data arrives from a node that forwards HTTP requests to this one.
//
// The leader normally delays a standby's log entries to send them in batches. But a standby that has
// forwarded a read waits for those entries, so the leader uses onRead to send them at once.
type notifyingListener struct {
	net.Listener
	onRead func(instance string)
}

// Accept implements net.Listener.
func (l notifyingListener) Accept() (net.Conn, error) {
	conn, err := l.Listener.Accept()
	if stream, ok := conn.(*transport.Conn); ok {
		return &notifyingConn{Conn: stream, onRead: l.onRead}, err
	}
	return conn, err
}

type notifyingConn struct {
	*transport.Conn
	onRead func(instance string)
}

// Read implements net.Conn.
func (c *notifyingConn) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if n > 0 {
		c.onRead(c.Peer.Instance)
	}
	return n, err
}

// NetConn returns the stream, for [transport.PeerOf].
func (c *notifyingConn) NetConn() net.Conn { return c.Conn }
