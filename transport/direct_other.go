//go:build !linux || race

package transport

import "net"

// direct returns c. Only Linux supports direct system calls, and the race detector would not
// see that a read follows the write of the other end.
func direct(c net.Conn) (conn net.Conn, enable func()) { return c, func() {} }
