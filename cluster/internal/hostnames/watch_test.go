package hostnames

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/internal/testing/simnet"
	"github.com/holdfast-cluster/holdfast/transport"
)

// A node whose port is bound to a loopback address must say so if, and only if, others are on other machines.
func TestBoundToLoopback(t *testing.T) {
	sim := simnet.New(1)
	defer sim.Close()
	sim.DNS("h1", "10.0.0.1")
	sim.DNS("h3", "127.0.1.1")
	network := New(sim.Host("h3", "127.0.1.1"))
	port, err := transport.New(transport.Config{
		Network: network, Listen: "127.0.1.1:7400", Advertise: "h3:7400", Identity: func() transport.Identity { return transport.Identity{} },
	})
	if err != nil {
		t.Fatal(err)
	}
	defer port.Close()
	if err := port.Bind(); err != nil {
		t.Fatal(err)
	}
	for _, c := range []struct{ seed, peer, blamed string }{
		{"h3:7400", "127.0.0.1:7410", ""},
		{"h1:7400", "127.0.0.1:7410", "h1:7400"},
		{"h3:7400", "10.0.0.2:7400", "10.0.0.2:7400"},
	} {
		w := &nameMonitor{network: network, host: "h3", boundAddr: netip.MustParseAddrPort("127.0.1.1:7400"), Config: Config{
			Port: port, Listen: "h3:7400", Seeds: []string{c.seed}, Peers: func() []string { return []string{c.peer} },
		}}
		_, why := w.ownAddress(t.Context())
		if (why == "") != (c.blamed == "") || why != "" && !strings.Contains(why, "to which h3 resolves there, so "+c.blamed) {
			t.Errorf("%+v: %q", c, why)
		}
	}
}
