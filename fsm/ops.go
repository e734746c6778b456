package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Batch is one log entry: operations that are applied in order, each with its own result. A
// batch without operations is a tick, which only advances cluster time.
type Batch struct {
	Level    int            // feature level it was written at (docs/internals/rules.md#s19)
	Now      placement.Time // cluster time by the leader's clock; Apply never goes back (docs/internals/rules.md#s13)
	Wall     time.Time      // wall clock for display, in milliseconds
	Term     uint64         // raft term of the view that the scheduler used; 0 = not from the scheduler
	ConfigAt placement.Generation
	Ops      []Op
}

// Op is one operation, with its actor and reason.
type Op struct {
	Actor   string
	Reason  string
	Request Request // zero = not from a client
	Body    Body
}

// Request identifies a client's write, so that a retry is applied once and gets the first
// answer (docs/internals/rules.md#s20).
type Request struct {
	Key  string // at most KeyMax bytes; "" = none
	Hash []byte // SHA-256 of method, path and body
}

// Body is the type-specific part of an operation. The types of this file implement it.
type Body interface{ kind() opKind }

// NodeActor returns the actor of operations that a node requests itself.
func NodeActor(id placement.NodeID) string { return "node:" + string(id) }

// Genesis is the cluster's initial entry: it sets the id, name and lineage. It must be the first operation.
type Genesis struct {
	ClusterID string `cbor:"1,keyasint"`
	Name      string `cbor:"2,keyasint"`
	Lineage   string `cbor:"3,keyasint"`
}

// Announce registers a newly started process of a node. The result contains the node's new incarnation. The
// node's copies are unconfirmed until it has reported its inventory, the list of the copies on its disk
// (docs/internals/rules.md#s2). Announcing the same Process again only updates the node's description.
type Announce struct {
	Node          placement.NodeID `cbor:"1,keyasint"`
	Instance      string           `cbor:"2,keyasint"`
	Process       string           `cbor:"3,keyasint"` // random id of the run
	Role          placement.Role   `cbor:"4,keyasint"`
	Zone          string           `cbor:"5,keyasint,omitempty"`
	Labels        []labelRecord    `cbor:"6,keyasint,omitempty"`
	Addresses     addressesRecord  `cbor:"7,keyasint"`
	CapacityBytes int64            `cbor:"8,keyasint,omitempty"`
	Version       string           `cbor:"9,keyasint,omitempty"`
	FeatureLevel  int              `cbor:"10,keyasint"`
	Numbers       []numberRecord   `cbor:"11,keyasint,omitempty"` // numeric capabilities
	Texts         []labelRecord    `cbor:"12,keyasint,omitempty"` // text capabilities
	// Ended is an earlier process of the node that is known to have exited, or 0. The chains that this process
	// owned are freed without waiting for its lease. Added in feature level 4.
	Ended placement.Incarnation `cbor:"13,keyasint,omitempty"`

	// The next three fields need feature level 7; see [Announce.AtLevel].
	Rack         string           `cbor:"14,keyasint,omitempty"`
	Resources    []resourceRecord `cbor:"15,keyasint,omitempty"`
	LoadCapacity placement.Amount `cbor:"16,keyasint,omitempty"`

	NonVoter bool `cbor:"17,keyasint,omitempty"` // the node must never vote; level 8

	// FailedStop says that the node's previous process began to stop, and that its service is not known to have
	// saved its chains (docs/internals/rules.md#s38). Added in feature level 15.
	FailedStop bool `cbor:"18,keyasint,omitempty" json:",omitempty"`
}

// Observe records a node's liveness as the leader observed it: alive, suspect, sick or
// dead.
type Observe struct {
	Node        placement.NodeID      `cbor:"1,keyasint"`
	Incarnation placement.Incarnation `cbor:"2,keyasint"`
	State       placement.NodeState   `cbor:"3,keyasint"`
}

// MarkCopiesLost marks copies of a node as lost if they have been unreachable or
// unconfirmed for their chain's repair delay. The leader proposes it only on evidence of
// its own (docs/internals/rules.md#s13).
type MarkCopiesLost struct {
	Node        placement.NodeID      `cbor:"1,keyasint"`
	Incarnation placement.Incarnation `cbor:"2,keyasint"`
}

// Leave says that a node leaves for good. Its copies stay listed and are replaced
// elsewhere. It is valid only for the process that sent it.
type Leave struct {
	Node        placement.NodeID      `cbor:"1,keyasint"`
	Instance    string                `cbor:"2,keyasint"`
	Incarnation placement.Incarnation `cbor:"3,keyasint,omitempty"` // 0 = any: older builds do not set it
}

// RemoveNode removes a node that is dead or has left or, from feature level 8 on, is drained.
type RemoveNode struct {
	Node          placement.NodeID `cbor:"1,keyasint"`
	AllowDataLoss bool             `cbor:"2,keyasint,omitempty"`
}

// SetEligibility cordons, uncordons, drains, or quarantines a node, or puts it into
// maintenance.
type SetEligibility struct {
	Node        placement.NodeID      `cbor:"1,keyasint"`
	Eligibility placement.Eligibility `cbor:"2,keyasint"`
	Deadline    time.Duration         `cbor:"3,keyasint,omitempty"` // of a drain; 0 = none
}

// SetWeight sets a node's weight, from 0 to 1.
type SetWeight struct {
	Node   placement.NodeID `cbor:"1,keyasint"`
	Weight placement.Score  `cbor:"2,keyasint"`
}

// PutChain creates a chain or replaces its spec.
type PutChain struct {
	Chain        placement.ChainID    `cbor:"1,keyasint"`
	Spec         specRecord           `cbor:"2,keyasint"`
	IfGeneration placement.Generation `cbor:"3,keyasint,omitempty"` // 0 = any
	CreateOnly   bool                 `cbor:"4,keyasint,omitempty"`
	// From names the node whose existing copy becomes the chain's content. It is needed only if the reported
	// copies differ. Added in feature level 2.
	From placement.NodeID `cbor:"5,keyasint,omitempty"`
	// KeepOwned ignores Spec.Owned if the chain exists: whether it has an owner does not change. Added in
	// feature level 4.
	KeepOwned bool `cbor:"6,keyasint,omitempty"`
	// KeepUses and KeepIsolate do the same for Spec.Uses and Spec.Isolate, so that a client that does not know
	// these fields cannot clear them. Added in feature level 7.
	KeepUses    bool `cbor:"7,keyasint,omitempty"`
	KeepIsolate bool `cbor:"8,keyasint,omitempty"`
	// KeepOnSilence does the same for Spec.OnSilence. Added in feature level 12.
	KeepOnSilence bool `cbor:"9,keyasint,omitempty"`
}

// PutChains creates or updates up to [ItemsMax] chains, with one result code per item.
type PutChains struct {
	Items []PutChain `cbor:"1,keyasint"`
}

// DeleteChain deletes a chain and leaves a tombstone.
type DeleteChain struct {
	Chain        placement.ChainID    `cbor:"1,keyasint"`
	IfGeneration placement.Generation `cbor:"2,keyasint,omitempty"`
	IfEmpty      bool                 `cbor:"3,keyasint,omitempty"` // refuse if the chain has content or a copy with bytes; level 2
}

// Report is a node's report about its copies.
type Report placement.Report

// Decide is one decision of the scheduler.
type Decide struct {
	Decision decisionRecord `cbor:"1,keyasint"`
}

// PutConfig replaces the configuration.
type PutConfig struct {
	Config       configRecord         `cbor:"1,keyasint"`
	IfGeneration placement.Generation `cbor:"2,keyasint,omitempty"`
}

// SetFreeze stops new moves, for a while or until Thaw.
type SetFreeze struct {
	For time.Duration `cbor:"1,keyasint,omitempty"` // 0 = until thawed
}

// Thaw ends a freeze.
type Thaw struct{}

// ResumeRepair ends a repair pause.
type ResumeRepair struct{}

// SetHeartbeat sets the heartbeat of all voters (docs/internals/rules.md#s17). Op.Reason says why.
type SetHeartbeat struct {
	Timeout time.Duration `cbor:"1,keyasint"`
}

// Force queues an operator's move.
type Force struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	From  placement.NodeID  `cbor:"2,keyasint,omitempty"`
	To    placement.NodeID  `cbor:"3,keyasint,omitempty"`
}

// CommitContent makes an upload the current content of a chain, after the named holders have stored it
// (docs/internals/rules.md#s3).
type CommitContent struct {
	Chain   placement.ChainID  `cbor:"1,keyasint"`
	Base    placement.Revision `cbor:"2,keyasint,omitempty"` // the version it replaces, 0 = none
	SHA256  string             `cbor:"3,keyasint"`
	Size    int64              `cbor:"4,keyasint"`
	Holders []StoredCopy       `cbor:"5,keyasint"`
	// Lineage is the cluster's lineage when the upload was stored, or "" to skip the check. It rejects an
	// upload from before a restore, whose versions, epochs and incarnations may match by accident. Added in
	// feature level 2.
	Lineage string `cbor:"6,keyasint,omitempty"`
	// Token is the fencing token of the chain's owner, or 0 if the chain has no owner. Added in feature level
	// 4.
	Token placement.Token `cbor:"7,keyasint,omitempty"`
}

// AwaitContent says that a client is about to write new content to a chain without live copies. The chain's
// holders then wait for the bytes instead of pulling them. Added in feature level 2.
type AwaitContent struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
}

// Elected says that a node has become the leader. It is the first operation of a term, mainly for the
// history. Added in feature level 3.
//
// From feature level 14 on, an Elected with the key of a client's request says that the client asks for
// Node to lead, or for any other voter if Node is "". It is for the audit only.
type Elected struct {
	Node placement.NodeID `cbor:"1,keyasint"`
}

// StoredCopy names a holder that has stored an upload, with the holder's incarnation and epoch at that
// time.
type StoredCopy struct {
	Node        placement.NodeID      `cbor:"1,keyasint"`
	Incarnation placement.Incarnation `cbor:"2,keyasint"`
	Epoch       placement.Epoch       `cbor:"3,keyasint"`
}

// RaiseLevel raises the feature level (docs/internals/rules.md#s19).
type RaiseLevel struct {
	Level int `cbor:"1,keyasint"`
}

// ReleaseGuard ends the restore guard early. After a restore, the guard holds back drops, moves and repairs
// until all nodes have reported their copies (docs/internals/rules.md#s5).
type ReleaseGuard struct{}

// PurgeOrphan lets a node delete a copy of a chain that the state does not know.
type PurgeOrphan struct {
	Node  placement.NodeID  `cbor:"1,keyasint"`
	Chain placement.ChainID `cbor:"2,keyasint"`
}

// Result is the result of one operation.
type Result struct {
	Code        placement.Code        // empty = accepted
	Detail      string                // why it was refused; starts with "field: " if a field is invalid
	Revision    placement.Revision    // the state's revision after the operation
	Created     bool                  // PutChain, PutPool, JoinPool: it did not exist before
	Chain       *placement.Chain      // the chain after this operation, if it concerns one
	Incarnation placement.Incarnation // Announce, JoinPool
	Copies      []CopyAnswer          // Report: verdicts on unlisted copies
	Items       []placement.Code      // PutChains: a code per item
	Replayed    bool                  // the answer is a remembered one; nothing was applied
}

// OK reports whether the operation was accepted.
func (r Result) OK() bool { return r.Code == placement.Accepted }

// CopyVerdict says what happens to a copy that a node has reported, but that is not among a chain's holders
// (docs/internals/rules.md#s1).
type CopyVerdict string

// Verdicts on unlisted copies. An orphan belongs to a chain that the state does not know;
// it is kept until an operator adopts or purges it.
const (
	CopyAdopt   CopyVerdict = "adopt"
	CopyDiscard CopyVerdict = "discard"
	CopyWait    CopyVerdict = "wait"
	CopyOrphan  CopyVerdict = "orphan"
)

// CopyAnswer tells a node whether one of its unlisted copies is adopted, kept or discarded.
type CopyAnswer struct {
	Chain   placement.ChainID
	Epoch   placement.Epoch
	Verdict CopyVerdict
}

// UnlistedCopy is a copy that a node has reported on its disk, but that no chain lists among its holders.
type UnlistedCopy struct {
	Node      placement.NodeID
	Chain     placement.ChainID
	Epoch     placement.Epoch
	SHA256    string
	SizeBytes int64
	Verdict   CopyVerdict
	Foreign   bool   // not made by this cluster
	Order     Order  // since feature level 6
	Data      string // the [placement.Replication].ID of a database's copy; feature level 12
	// Doubted marks a copy of unknown history: its node had it before joining, or before a restore, a recovery or
	// a loss of the chain's data, and it belongs to no kept [Version]. Nothing proves that another copy replaces
	// it, so it stays until it is adopted or purged. Added in feature level 12.
	Doubted bool
	Origin  string // the id of the cluster that made a foreign copy, if known; level 13
	Purged  bool   // an operator has purged this copy with an Origin
	// Expires is when the copy is erased. It is set only for a copy that is kept because it may have a former
	// owner's unsaved writes ([placement.Holder].Unsaved). Such a copy is also Doubted. Added in feature level
	// 14.
	Expires  placement.Time
	GivesWay bool // a new copy may replace this one before Expires, for lack of another target
	// Interrupted says that the copy is unsaved for a reason other than a failed hand-over, such as a crash;
	// see [placement.Chain].LastResort. Added in feature level 15.
	Interrupted bool
}

// Tombstone records a deleted chain.
type Tombstone struct {
	Chain   placement.ChainID
	Epoch   placement.Epoch // copies of this epoch or an older one must be deleted
	Expires placement.Time
}

// Change is an object that changed at a revision.
type Change struct {
	Revision placement.Revision
	Kind     ChangeKind
	ID       string // chain id, node id; "" for the configuration
	Deleted  bool
	// Pool is the pool of the changed chain, decision or worker, or the changed pool itself. It lets a client
	// filter changes by pool, even if the object is deleted.
	Pool placement.PoolID
}

// ChangeKind is the kind of object that changed.
type ChangeKind string

// Kinds of changes, as named in the event stream.
const (
	ChangeChain    ChangeKind = "chain"
	ChangeNode     ChangeKind = "node"
	ChangeConfig   ChangeKind = "config"
	ChangeDecision ChangeKind = "decision"
	ChangeLoad     ChangeKind = "load"     // a chain's measured load; the chain keeps its revision
	ChangeVersions ChangeKind = "versions" // the kept versions of a chain, which keeps its revision, too
	ChangeSize     ChangeKind = "size"     // the size of a copy; its chain keeps its revision, too
	ChangePool     ChangeKind = "pool"     // a pool's settings or brake
	ChangeWorker   ChangeKind = "worker"   // a worker's session or list of chains; the id is POOL:ID
)
