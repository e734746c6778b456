package transport

import (
	"net"
	"net/netip"
)

// Met describes a handshake with a node of the same cluster.
type Met struct {
	Conn       net.Conn // use it only to read the local and remote addresses
	Advertised string   // the peer's advertised address; "" if an older release sent none
	Targeted   bool     // the peer asked for this node's instance id, instead of dialing only an address
}

// Ends returns the IP addresses of both ends of a stream, and whether they are on different machines.
func Ends(conn net.Conn) (local, remote netip.Addr, elsewhere bool) {
	here, _ := netip.ParseAddrPort(conn.LocalAddr().String()) // if parsing fails, elsewhere is false
	there, _ := netip.ParseAddrPort(conn.RemoteAddr().String())
	local, remote = here.Addr().Unmap(), there.Addr().Unmap()
	return local, remote, local.IsValid() && remote.IsValid() && !remote.IsLoopback() && !local.IsLoopback() && local != remote
}
