package cluster

import (
	"errors"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/membership"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
)

// Errors of a Node's methods, documented in package consensus.
var (
	ErrOutcomeUnknown = consensus.ErrOutcomeUnknown
	ErrAborted        = consensus.ErrAborted
	ErrStopped        = consensus.ErrStopped
)

// ErrRemoved is wrapped by the error of [Node.Run] if an operator has removed the node while it ran. A
// restart does not help.
var ErrRemoved = membership.ErrRemoved

// errKilled ends Run after Kill.
var errKilled = errors.New("killed")

// Types that the methods of a Node take and return.
type (
	// NotLeaderError says that only the leader can do this, and names the leader if
	// known.
	NotLeaderError = rpc.NotLeaderError
	// RefusedError says that the cluster refused a node's request about itself.
	RefusedError = rpc.RefusedError
	// Leader identifies the current leader.
	Leader = rpc.Leader
	// Server is a member of the raft configuration.
	Server = consensus.Server
	// Snapshots controls when raft writes a snapshot of the state.
	Snapshots = consensus.Snapshots
	// RestoreOptions says how to restore a snapshot.
	RestoreOptions = consensus.RestoreOptions
	// Consistency says how fresh a read must be (docs/internals/rules.md#s21).
	Consistency = consensus.Consistency
	// Metrics holds the metrics of a node.
	Metrics = metrics.Metrics
)

// Consistency levels of [Node.Read].
const (
	Stale        = consensus.Stale
	FromLeader   = consensus.FromLeader
	Linearizable = consensus.Linearizable
)
