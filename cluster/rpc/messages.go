package rpc

import (
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/pledge"
	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Methods of the node port.
const (
	MethodPledge    = "pledge" // used before there is a cluster
	MethodJoin      = "join"   // makes a node a member; also announces each new process
	MethodLeave     = "leave"
	MethodStopping  = "stopping" // a voter that stops asks for a standby to take its vote, with a LeaveRequest
	MethodReport    = "report"   // a placement.Report of a node's copies
	MethodAwait     = "await-content"
	MethodProbe     = "probe"
	MethodEcho      = "echo" // a link probe; see EchoRequest
	MethodTerm      = "term" // for linearizable reads
	MethodHeartbeat = "pace"
	MethodHistory   = "history"       // a block of a node's history
	MethodLease     = "lease"         // renews the lease of an owner
	MethodRelease   = "release"       // gives chains back
	MethodCheck     = "check-service" // makes the health check of another node's service
	MethodLoad      = "load"          // the loads of chains on a node
	MethodSync      = "sync"          // a batch of requests of workers
	MethodSpecs     = "specs"         // the chain specs that a node with an adapter has saved

	// MethodJoinNonVoter is MethodJoin for a new node that must not vote. A build that would give it a
	// vote does not know the method.
	MethodJoinNonVoter = "join-non-voter"
)

// Limits for methods that need less than [transport.RPCBodyMax], because a decoded body takes up to a
// hundred times as much memory. The limit for pledges also keeps a stored proposal small enough to be read
// back from disk.
const (
	PledgeBytesMax = 128 << 10
	CallBytesMax   = fsm.BatchBytesMax
	HistoryPartMax = 2 << 20 // bytes in HistoryAnswer.Part
)

// bodyBytesMax returns the maximum size of a request or an answer of a method.
func bodyBytesMax(method string) int {
	switch method {
	case MethodPledge:
		return PledgeBytesMax
	case MethodReport, MethodHistory, MethodSync, MethodSpecs:
		return transport.RPCBodyMax
	}
	return CallBytesMax
}

// PledgeRequest contains a pledge request and the servers that have contacted the sender,
// because older releases do not gossip before they are in a cluster.
type PledgeRequest struct {
	Request pledge.Request  `json:"request"`
	Known   []pledge.Server `json:"known,omitempty"`
	Key     *KeyProof       `json:"key,omitempty"` // nil = an older build
}

// KeyProof shows which gossip keys the sender has, without revealing them.
type KeyProof struct {
	MACs [][]byte `json:"macs,omitempty"` // one for each key, starting with the one that encrypts
}

// PledgeAnswer contains the answer and the servers that have contacted its sender.
type PledgeAnswer struct {
	Answer pledge.Answer   `json:"answer"`
	Known  []pledge.Server `json:"known,omitempty"`

	// A member sets the next two fields if a join through it would fail.
	KeyMismatch placement.Code `json:"key_mismatch,omitempty"`
	Leaderless  bool           `json:"leaderless,omitempty"`
}

// JoinRequest announces a process to the cluster at each start.
type JoinRequest struct {
	Announce fsm.Announce `json:"announce"`
	// ListedIn is the lineage of the last view that listed this process, or "". If the leader's state has the
	// same lineage but lacks the node, then an operator has removed the node.
	ListedIn string `json:"listed_in,omitempty"`
	// Whole is the complete announcement. It is set if [fsm.Announce.NeedsQuotaLevel], for example because a
	// label's key has a prefix. Announce then omits what needs that feature level, because a leader with an
	// older build would refuse the node.
	Whole *fsm.Announce `json:"whole,omitempty"`
	Key   *KeyProof     `json:"key,omitempty"` // nil = an older build
	// ReadsLevel says that the process understands [JoinAnswer.LevelNeeded].
	ReadsLevel bool `json:"reads_level,omitempty"`
}

// JoinAnswer admits the node. It is sent after two changes of the raft configuration are
// committed: every older server with the node's id is removed, and the node is
// added (docs/internals/rules.md#s14).
//
// An answer without an incarnation does not admit the node. It only gives an older build the cluster id,
// so that the node can prove its key by gossiping.
type JoinAnswer struct {
	ClusterID   string                `json:"cluster_id"`
	Incarnation placement.Incarnation `json:"incarnation"`
	Index       uint64                `json:"index"`               // views from this index on include the incarnation
	Heartbeat   time.Duration         `json:"heartbeat,omitempty"` // the timeout for the node to use; 0 = unknown
	// LevelNeeded is set, to the cluster's feature level, if the node is refused because its own level is
	// lower. The other fields are empty then.
	LevelNeeded int `json:"level_needed,omitempty"`
}

// LeaveRequest removes the sending node from the cluster permanently.
type LeaveRequest struct {
	Node        placement.NodeID      `json:"node"`
	Instance    string                `json:"instance"`
	Incarnation placement.Incarnation `json:"incarnation"`
}

// AwaitRequest announces that a node is receiving new content for a chain.
type AwaitRequest struct {
	Chain placement.ChainID `json:"chain"`
	Node  placement.NodeID  `json:"node"`
}

// ProbeRequest asks a process whether it can work (docs/internals/rules.md#s18).
type ProbeRequest struct {
	Instance    string                `json:"instance"`
	Incarnation placement.Incarnation `json:"incarnation"`
	// Committed is the leader's commit index. From it, a node that receives no entries learns that it is behind.
	Committed uint64 `json:"committed,omitempty"`
	// CatchingUp lists followers that are behind, or is nil. The pointer keeps requests comparable.
	CatchingUp *[]CatchUp `json:"catching_up,omitempty"`
	// Clock tells the node the cluster time, which it cannot learn from an idle log. An older leader leaves it out.
	Clock ClockReading `json:"clock,omitzero"`
	// Scorers has the names of the voters' scorers, as far as the leader knows them.
	Scorers *map[placement.NodeID]string `json:"scorers,omitempty"` // a pointer keeps the type comparable
	// ScorerReport says what is wrong with the leader's scorer, or is nil.
	ScorerReport *scoring.Report `json:"scorer_report,omitempty"`
}

// ClockReading is the cluster time by the clock of one leader.
type ClockReading struct {
	Term    uint64         `json:"term"`
	Lineage string         `json:"lineage"`
	Now     placement.Time `json:"now"`
}

// ProbeAnswer is the answer of a process that can work.
type ProbeAnswer struct {
	Index uint64 `json:"index"` // last entry in its log
	// Scorer is the name of its scorer. An older build leaves it out.
	Scorer string `json:"scorer,omitempty"`
	// Received is how many bytes the node has of the snapshot that it is receiving.
	Received int64 `json:"received,omitempty"`
	// Heartbeat is the node's current raft heartbeat timeout. An older build leaves it out.
	Heartbeat time.Duration `json:"heartbeat,omitempty"`
}

// EchoPadding is the size of a link probe's padding, in bytes. It exceeds one packet, so that a link which
// loses large packets is noticed.
const EchoPadding = 2000

// EchoRequest is a link probe. Its round trip measures the network, and its answer reports the node's disk
// delays and conditions (docs/internals/rules.md#s33).
type EchoRequest struct {
	Padding string `json:"padding,omitempty"` // to be sent back
	Peer    string `json:"peer,omitempty"`    // if set: only measure the link to this instance

	Links *LinkFaults `json:"links,omitempty"` // if set: the caller's faults; the answer only names the leader
}

// LinkFaults says why each of a node's channels to the others fails. A text is empty if it works.
type LinkFaults struct {
	Gossip string `json:"gossip,omitempty"`
	Raft   string `json:"raft,omitempty"`
	Calls  string `json:"calls,omitempty"`
}

// EchoAnswer is the answer to a link probe. The node sends it without waiting for its disk.
type EchoAnswer struct {
	Padding    string                             `json:"padding,omitempty"`
	Disk       DiskTimes                          `json:"disk"`
	Conditions map[placement.ConditionKind]string `json:"conditions,omitempty"` // detected by the node itself
	PeerTook   time.Duration                      `json:"peer_took,omitempty"`

	PeerFailure string `json:"peer_failure,omitempty"` // why the peer has not answered
	Leader      string `json:"leader,omitempty"`       // the leader's instance, if Links was set
}

// DiskTimes says how long the last few checks of a node's slowest volume took.
type DiskTimes struct {
	Least time.Duration `json:"least"`
	Most  time.Duration `json:"most"`
}

// TermRequest asks a voter for its current raft term.
type TermRequest struct {
	Instance string `json:"instance"`
	// Write asks the voter to answer only after a write to its data directory. A process
	// whose volume has moved to another machine must not confirm leases.
	Write bool `json:"write,omitempty"`
}

// LeaseRequest renews the lease of a process that owns chains, or wants to.
type LeaseRequest struct {
	Node        placement.NodeID      `json:"node"`
	Incarnation placement.Incarnation `json:"incarnation"`
	Stopping    bool                  `json:"stopping,omitempty"` // it must not get more chains
	Down        bool                  `json:"down,omitempty"`     // its service is not running
	Stuck       int                   `json:"stuck,omitempty"`    // calls of Own that still run after cancellation
	Retiring    bool                  `json:"retiring,omitempty"` // like Stopping, but only until its next renewal
	Check       string                `json:"check,omitempty"`    // health check of its service
}

// LeaseAnswer renews a lease. The renewal takes effect once the process has acted on the state at Index.
type LeaseAnswer struct {
	Lineage string        `json:"lineage"`
	Index   uint64        `json:"index"`
	TTL     time.Duration `json:"ttl"`
}

// CheckRequest asks a node to make the health check of the service of a process.
type CheckRequest struct {
	Node        placement.NodeID      `json:"node"`
	Incarnation placement.Incarnation `json:"incarnation"`
	Check       string                `json:"check"`
}

// CheckAnswer is the result of a health check.
type CheckAnswer struct {
	Failure string `json:"failure,omitempty"` // "" = it has passed
}

// ReleaseRequest gives chains back.
type ReleaseRequest struct {
	Node  placement.NodeID `json:"node"`
	Items []fsm.Release    `json:"items"`
}

// LoadRequest reports the loads of a node's chains, in thousandths. It has only the loads that have changed
// since the node's last request to the same leader.
type LoadRequest struct {
	Node  placement.NodeID            `json:"node"`
	Loads map[placement.ChainID]int64 `json:"loads"`
}

// LoadAnswer contains the term of the leader. If it is a new one, the node sends all loads.
type LoadAnswer struct {
	Term uint64 `json:"term"`
}

// TermAnswer contains a voter's raft term.
type TermAnswer struct {
	Term uint64 `json:"term"`
	// Stalled is for how long a write to the voter's raft log has hung. Older releases leave it out.
	Stalled time.Duration `json:"stalled,omitempty"`
}

// HistoryRequest asks for a part of the history block that contains a log index. Offset is the part's first
// byte within the block.
type HistoryRequest struct {
	Index  uint64 `json:"index"`
	Offset int    `json:"offset,omitempty"`
	// MaxBytes limits the part, unless it is 0. An older build ignores it.
	MaxBytes int `json:"max_bytes,omitempty"`
}

// HistoryAnswer contains a part of a block. Size 0 means that the node does not have it.
type HistoryAnswer struct {
	Size int    `json:"size"` // of the whole block
	Part []byte `json:"part,omitempty"`
}

// HeartbeatRequest asks a voter which heartbeat timeout it can sustain. It may also tell the voter to
// change its heartbeat timeout.
type HeartbeatRequest struct {
	Heartbeat time.Duration `json:"heartbeat,omitempty"` // 0 = no change
	Why       string        `json:"why,omitempty"`
}

// HeartbeatAnswer contains the shortest heartbeat timeout that a voter can sustain and the one that it
// currently uses.
type HeartbeatAnswer struct {
	tuning.Report
	Running time.Duration `json:"running"`
	Leads   bool          `json:"leads,omitempty"`
	Fixed   bool          `json:"fixed,omitempty"` // set by a profile, so faster voters cannot overrule it
	// Receiving reports whether the server is receiving a snapshot.
	Receiving bool `json:"receiving,omitempty"`
	// Lost is the instance of the server's leader, if all streams from that leader have closed. LastIndex is
	// the server's last log index.
	Lost      string `json:"lost,omitempty"`
	LastIndex uint64 `json:"last_index,omitempty"`
	// Silence reports whether the server has listened for a whole heartbeat timeout, and has heard nothing
	// from a leader.
	Silence bool `json:"silence,omitempty"`
	// Candidate reports whether the server asks for votes. Term is its term, or the one for which it is about
	// to stand.
	Candidate bool   `json:"candidate,omitempty"`
	Term      uint64 `json:"term,omitempty"`
}
