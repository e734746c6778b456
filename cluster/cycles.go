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

// partPlaceholders breaks the dependency cycles between the parts of a node. For example, raft needs the node
// port, and the node port tells raft the addresses of peers.
//
// Each field is a placeholder for a part that is created after one of its users. The user gets a pointer
// to the placeholder, as a small interface, and assemble fills in all placeholders once the last part
// exists. Constructors never call these interfaces, so no call reaches an empty placeholder.
type partPlaceholders struct {
	gatekeeper struct{ streamAdmitter }
	member     struct{ joinState }
	addresses  struct{ addressBook }
	gossip     struct{ gossiper }
	leader     struct{ leaderLoop }
	digests    struct{ applyObserver }
	probes     struct{ probeSender }
	linkProbes struct{ linkProbeSender }
	keeper     struct{ ownershipTimer }
}

// streamAdmitter is what the node port needs from [membership.Member]: this node's identity, and the decision
// which peers may connect.
type streamAdmitter interface {
	Identity() transport.Identity
	Admit(transport.Kind, transport.Identity) *transport.Refused
	Vet(transport.Identity) *transport.Refused
	LogRefused(peer string, err error)
	RefusedBy(*transport.Refused)
}

// joinState tells the node port and raft's logger whether this node is still joining. [membership.Member]
// implements it.
type joinState interface {
	Incarnation() placement.Incarnation
	Forming() bool
}

// addressBook learns the addresses of peers from the node port's handshakes and failed dials.
// [consensus.Runtime] implements it.
type addressBook interface {
	Heard(peer transport.Identity, address string)
	Missed(transport.Target)
	AddressContested() bool
}

// gossiper is what consensus, membership and telemetry need from [gossip.Gossip].
type gossiper interface {
	Members() []gossip.Member
	Broadcast(about string, message func() []byte)
}

// leaderLoop is what consensus and membership need from [leader.Loop].
type leaderLoop interface {
	Lead(context.Context, *consensus.Term)
	Supersede(placement.NodeID) (decided func(bool))
	RaiseLevel(ctx context.Context, locked *consensus.Term)
}

// applyObserver is notified before each log entry is applied. [digest.Comparer] implements it, to retain
// the view that the servers are about to compare.
type applyObserver interface{ BeforeApply() }

// probeSender sends health probes for the leader's loop. [prober] implements it.
type probeSender interface {
	probe(context.Context, *placement.Node) (index uint64, err error)
}

// linkProbeSender sends link probes for the leader's loop. [linkProber] implements it.
type linkProbeSender interface {
	probeLink(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error)
}

// ownershipTimer lets the driver read and extend the time for which this node owns a chain. The keeper of
// package internal/keeper implements it.
type ownershipTimer interface {
	Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration
	Extend(chain placement.ChainID, token placement.Token, until time.Duration)
}
