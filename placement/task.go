package placement

import "time"

// Tasks is what the replicated state asks of a node.
type Tasks struct {
	Index    uint64 // raft index of the view; a node ignores older ones
	Revision Revision
	Lineage  string
	// Incarnation is the incarnation of the node's process. It is 0 until the process has registered; until
	// then, the node must neither act nor report.
	Incarnation Incarnation
	// WantInventory asks for a complete list of the node's copies. The node sends one each
	// time this becomes true.
	WantInventory bool
	// InventoryFrom asks for an inventory that the node began at or after this revision. 0 = no such request.
	InventoryFrom Revision
	DropGrace     time.Duration // how long a dropping copy is still served
	MoveDeadline  time.Duration // the node waits at least a tenth of this time between progress reports
	// EmptyReady says that List omits ready copies without content, for which the node has
	// nothing to do.
	EmptyReady bool
	// Partial marks an incremental update. List then has only the tasks that changed since the previous view,
	// and Gone has the chains that no longer have a task.
	Partial bool
	List    []Task // at most one per chain, in chain order
	Gone    []ChainID
	Discard []Discard // the unlisted copies to delete, sorted by chain; complete even if Partial is set
	Keep    []Kept    // the copies to preserve; if Partial is set, only for the chains in List and Gone
}

// Kept tells a node to preserve a copy as a kept version (docs/internals/rules.md#s29). This applies even
// if the copy is superseded, or the node was told to delete copies with that epoch.
//
// A node that has the same bytes only under another epoch keeps and reports that copy instead. Epoch is 0
// if the state does not know whether the node has the bytes.
type Kept struct {
	Chain  ChainID
	Epoch  Epoch
	SHA256 string
}

// Task says what a node must do for one chain. Phase says whether to make, keep or drop a
// copy.
type Task struct {
	Chain   ChainID
	Epoch   Epoch
	Phase   Phase
	Content *Content // the current content; nil = none
	Sources []Source // live copies to pull from, in node order
	// First says that the chain has never had a ready copy, so an empty one may be made.
	// Otherwise a pull without sources must wait, unless the node already has the content
	// (docs/internals/rules.md#s1).
	First    bool
	Spec     Spec
	Cause    Cause // the cause of the move that makes the copy; "" = no move
	Deadline Time  // when the move is cancelled unless it progresses; Never = none
	// Adopt tells the node to reuse the copy that it has under AdoptEpoch: the bytes stay, and get the task's
	// epoch.
	Adopt      bool
	AdoptEpoch Epoch
	// Settled says that enough copies of the current content are live, so that older
	// versions may be deleted (docs/internals/rules.md#s3).
	Settled bool
	// DropAfter is when a dropping copy may be deleted, by the node's own clock. The node
	// sets it when it first sees the phase; zero = not yet.
	DropAfter time.Time
	// Successors are the live copies that remain after a drop.
	Successors []Source
	// Prove says that at most one other live copy would remain after the drop. The remaining copy must prove that
	// it has the same bytes before this node deletes its own.
	Prove bool
}

// SHA256 returns the hash of the expected content, or "" without content.
func (t *Task) SHA256() string {
	if t.Content == nil {
		return ""
	}
	return t.Content.SHA256
}

// Source is a live copy, with the addresses of its node.
type Source struct {
	Node    NodeID
	Address string // the node port, host:port
	Service string // address of the user's own service, "" = not announced
}

// Discard orders a node to delete all unlisted copies of a chain with that epoch
// (docs/internals/rules.md#s1).
type Discard struct {
	Chain ChainID
	Epoch Epoch
	// Foreign restricts the order to foreign copies, which an operator has purged. The cluster's own copies
	// are kept, even if they have the same epoch.
	Foreign bool
	// Successor is set if only one live copy would remain. That copy must prove that its content has the hash
	// SHA256 before this one is deleted. It is zero if more copies remain, or the chain is deleted.
	Successor Source
	SHA256    string
}
