package placement

import "time"

// Tasks is what the replicated state asks of a node.
type Tasks struct {
	Index    uint64 // raft index of the view; a node ignores older ones
	Revision Revision
	Lineage  string
	// Incarnation is the one that the state issued to the node's process. 0 = none yet: the
	// node must do and report nothing.
	Incarnation Incarnation
	// WantInventory asks for a complete list of the node's copies. The node sends one each
	// time this becomes true.
	WantInventory bool
	// InventoryFrom, if it is not 0, asks for a list that the node began at or after that revision.
	InventoryFrom Revision
	DropGrace     time.Duration // how long a dropping copy is still served
	MoveDeadline  time.Duration // the node reports progress at most every tenth of this
	// EmptyReady says that List omits ready copies without content, for which the node has
	// nothing to do.
	EmptyReady bool
	// Partial says that List has only tasks that changed since the previous view, and Gone
	// the chains that no longer have one.
	Partial bool
	List    []Task // at most one per chain, in chain order
	Gone    []ChainID
	Discard []Discard // always complete, sorted by chain
	Keep    []Kept    // if Partial, only of the chains in List and Gone
}

// Kept is a copy that a node must not delete, although it may be superseded or have the epoch of a
// copy that it must delete (docs/internals/rules.md#s29). If the node has these bytes only under another epoch,
// it keeps that copy, and lists it. Epoch 0 says that the node is not known to have them.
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
	// Adopt says that the node already has the copy under AdoptEpoch. It keeps the bytes
	// and changes their epoch.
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
	// Foreign selects copies that this cluster did not make, after an operator has purged
	// them. Copies that it did make may have the same epoch and are kept.
	Foreign bool
	// Successor is the only live copy that would remain. It must prove that it has the
	// content SHA256 before this copy is deleted. Zero = more remain, or the chain is
	// deleted.
	Successor Source
	SHA256    string
}
