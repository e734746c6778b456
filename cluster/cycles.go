package cluster

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// laterParts has a stand-in for each part that an earlier part must call. The earlier part gets a
// pointer to the stand-in as a small interface, and assemble fills all of them once the last part
// exists. No part makes a call while it is being made, so none finds a stand-in empty.
type laterParts struct {
	gatekeeper struct{ gatekeeper }
	member     struct{ newcomer }
	addresses  struct{ addressBook }
	gossip     struct{ gossiper }
	leader     struct{ termLeader }
	digests    struct{ applyObserver }
	probes     struct{ probeSender }
	echoes     struct{ echoSender }
	keeper     struct{ ownership }
}

// gatekeeper is the membership as the port sees it. It calls through the port, and decides who else may.
type gatekeeper interface {
	Identity() transport.Identity
	Admit(transport.Kind, transport.Identity) *transport.Refused
	Vet(transport.Identity) *transport.Refused
	LogRefused(peer string, err error)
	RefusedBy(*transport.Refused)
}

// newcomer is the membership as the port and raft's log see it. Both are careful until the node has joined.
type newcomer interface {
	Incarnation() placement.Incarnation
	Forming() bool
}

// addressBook is the consensus as the port sees it. It learns addresses from handshakes and failed dials.
type addressBook interface {
	Heard(peer transport.Identity, address string)
	Missed(transport.Target)
	AddressContested() bool
}

// gossiper is the gossip as consensus, membership and telemetry see it. Its own peers come from the state.
type gossiper interface {
	Members() []gossip.Member
	Broadcast(about string, message func() []byte)
}

// termLeader is the leader's loop as consensus and membership see it. It proposes through the former.
type termLeader interface {
	Lead(context.Context, *consensus.Term)
	Supersede(placement.NodeID) (decided func(bool))
	RaiseLevel(ctx context.Context, locked *consensus.Term)
}

// applyObserver is the comparison of states as the consensus sees it. It keeps views between entries.
type applyObserver interface{ BeforeApply() }

// probeSender is the prober as the leader's loop sees it. Probes carry that loop's clock.
type probeSender interface {
	probe(context.Context, *placement.Node) (index uint64, err error)
}

// echoSender is the echoer as the leader's loop sees it. Echoes bring that loop the faults of links.
type echoSender interface {
	echo(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error)
}

// ownership is the keeper as the driver sees it. The keeper runs the driver as the node's service.
type ownership interface {
	Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration
	Extend(chain placement.ChainID, token placement.Token, until time.Duration)
}
