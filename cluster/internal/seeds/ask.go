package seeds

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Answer is the answer to a pledge request. A member adds the voters of its cluster, since gossip may not know the
// nodes that are down. So one answer is enough to join, even if that member never answers again.
type Answer struct {
	rpc.PledgeAnswer
	Voters []lobby.Peer `json:"voters,omitempty"`
}

// IsForeign reports whether a node of another cluster answers at an address. It sends only a handshake.
func IsForeign(ctx context.Context, port *transport.Mux, address string) bool {
	conn, err := port.Dial(ctx, transport.KindRPC, address)
	if err == nil {
		conn.Close()
		return false
	}
	result, _ := OfRefusal(err)
	return result.Code == OtherCluster
}
