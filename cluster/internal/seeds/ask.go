package seeds

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Answer is the answer to a pledge request. A member also lists its cluster's voters, which gossip may not
// know if they are down. The new node can then join through a voter, even if this member never answers
// again.
type Answer struct {
	rpc.PledgeAnswer
	Voters []lobby.Peer `json:"voters,omitempty"`
}

// Probe returns why a handshake with the node at an address fails, or "" if it succeeds.
func Probe(ctx context.Context, port *transport.Mux, network transport.Network, address string, ownTLS bool) Code {
	conn, err := port.Dial(ctx, transport.KindRPC, address)
	if err != nil {
		return OfFailure(ctx, network, address, ownTLS, err).Code
	}
	conn.Close()
	return ""
}
