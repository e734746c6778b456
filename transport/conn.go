package transport

import (
	"io"
	"net"
)

// Conn is a stream after its handshake.
type Conn struct {
	net.Conn
	Kind Kind     // the protocol that the stream carries
	Peer Identity // claimed identity of the other node

	mux     *Mux
	rawConn net.Conn
}

// Close closes the stream.
func (c *Conn) Close() error {
	c.mux.untrackStream(c.rawConn)
	return c.Conn.Close()
}

// ReadFrom copies r into the stream. It lets the kernel copy a file to a plain TCP
// stream.
func (c *Conn) ReadFrom(r io.Reader) (int64, error) { return io.Copy(c.Conn, r) }

// PeerOf returns the identity of the other end of a stream from a Mux, even if the stream
// is wrapped in a type with a NetConn method, such as tls.Conn.
func PeerOf(c net.Conn) (Identity, bool) {
	for {
		switch t := c.(type) {
		case *Conn:
			return t.Peer, true
		case interface{ NetConn() net.Conn }:
			c = t.NetConn()
		default:
			return Identity{}, false
		}
	}
}
