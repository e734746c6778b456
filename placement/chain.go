package placement

import (
	"slices"
	"strconv"
)

// Content is the current version of a chain's bytes (docs/internals/rules.md#s3).
type Content struct {
	Version Revision // revision that committed it
	SHA256  string   // lower-case hex
	Size    int64    // bytes
}

// Phase says whether a holder is pulling, keeping or dropping its copy. It is one byte to save memory,
// because the state may have millions of holders.
type Phase uint8

// Phases of a holder, in order.
const (
	Pulling Phase = iota + 1
	Ready
	Dropping
)

// String returns the name of the phase.
func (p Phase) String() string {
	switch p {
	case Pulling:
		return "pulling"
	case Ready:
		return "ready"
	case Dropping:
		return "dropping"
	}
	return "phase " + strconv.Itoa(int(p))
}

// Holder is a node that has, or is getting, a copy of a chain.
type Holder struct {
	Node        NodeID
	Epoch       Epoch
	Phase       Phase
	Lost        bool   // out of reach for the repair delay, but not removed (docs/internals/rules.md#s1)
	Unconfirmed bool   // the node's current process has not reported the copy yet (docs/internals/rules.md#s2)
	Unsaved     bool   // the node was the owner, and may have unsaved changes (docs/internals/rules.md#s38)
	Interrupted bool   // Unsaved was set for another reason than a failed hand-over
	Since       Time   // when Phase or Unconfirmed was last set
	Source      NodeID // node to pull from; "" for the chain's first copy
	SHA256      string // hash of the copy's content; "" if it has no content
	SizeBytes   int64  // size of the copy, as its node last reported it
}

// Cause says why a move is made. Each cause has its own budget.
type Cause string

// Causes, by descending priority. CauseExcess only drops surplus copies and opens no move. CauseOwner is the
// cause of every change of owner.
const (
	CauseForced     Cause = "forced"
	CauseRepair     Cause = "repair"
	CauseDrain      Cause = "drain"
	CauseConstraint Cause = "constraint"
	CauseExcess     Cause = "excess"
	CauseBalance    Cause = "balance"
	CauseOwner      Cause = "owner"
)

// SwapMode says whether a move copies or drops first.
type SwapMode string

// Swap modes. Place-first: the victim drops when the target is ready. Evict-first: the
// victim drops first, then the target pulls.
const (
	PlaceFirst SwapMode = "place-first"
	EvictFirst SwapMode = "evict-first"
)

// MovePhase is the phase of a move.
type MovePhase string

// Phases of a move. Waiting: the target is ready, but the victim may not drop yet.
// Dropping: the victim has been told to drop.
const (
	MovePulling  MovePhase = "pulling"
	MoveWaiting  MovePhase = "waiting"
	MoveDropping MovePhase = "dropping"
)

// Move is an open move of a copy. A repair has no From.
type Move struct {
	ID         MoveID
	Cause      Cause
	Mode       SwapMode
	Phase      MovePhase
	From       NodeID
	FromEpoch  Epoch
	To         NodeID
	ToEpoch    Epoch // 0 until the target of an evict-first move is assigned
	Opened     Time
	Deadline   Time // restarts with each progress report (docs/internals/rules.md#s8); Never = none
	BytesDone  int64
	BytesTotal int64
	ScoreFrom  Score
	ScoreTo    Score
	Unbudgeted bool // exempt from the move budgets, as for an upload or a small copy (docs/internals/rules.md#s3)

	// The following fields are set from feature level 13 on (docs/internals/rules.md#s35).
	Rate        int64 // bytes per second, averaged over at least Config.MoveDeadline; 0 = not measured yet
	Marked      Time  // when the current measurement of Rate began; Never = when the target was assigned
	MarkedBytes int64 // BytesDone at the time Marked
	Relief      bool  // the move is part of its source node's current eviction round; see [Relief]
}

// Backoff keeps a chain away from a node for a while, after the node has failed to copy or own it.
type Backoff struct {
	Node     NodeID
	Failures int
	Until    Time
}

// Quarantine stops new moves of a chain whose targets failed repeatedly.
type Quarantine struct {
	Since    Time
	Until    Time // when the quarantine ends
	Failures int
	Error    string // the last failure
}

// Chain is the unit of placement, with its state.
type Chain struct {
	ID             ChainID
	Generation     Generation
	Revision       Revision
	Spec           *Spec       // shared by chains with equal specs; immutable
	Holders        []Holder    // sorted by node
	Moves          []Move      // sorted by id
	LastRebalance  Time        // start of the cooldown (docs/internals/rules.md#s9)
	LastConstraint Time        // start of the cooldown for constraint moves
	ReturnBans     []ReturnBan // nodes to which the rebalancer may not move copies back yet
	LastDecision   Revision    // revision of its last decision record, 0 = none
	EverReady      bool        // a copy was once ready, so new copies must not start empty (docs/internals/rules.md#s1)

	// AbandonedEpoch is the epoch of the last first copy in a runner that was called off, or 0. The runner may have
	// made that copy all the same, and it has none of the chain's later data. Since feature level 15.
	AbandonedEpoch Epoch

	// AdoptedNode is the node whose abandoned or given-up copy the chain has adopted after all, or "". Since feature
	// level 15.
	AdoptedNode NodeID

	// GivenUpEpoch is the last epoch before an operator gave up the chain's data, or 0. A copy up to this epoch has
	// that data, and none of the chain's later data. Since feature level 15.
	GivenUpEpoch Epoch

	// AwaitsContent says that a client is about to write new content while copies are
	// missing. Holders are then assigned without a source, and wait for the client's bytes.
	AwaitsContent bool

	Failures    int32 // how many target nodes in a row have failed to copy the chain
	Content     *Content
	Backoffs    []Backoff
	Quarantine  *Quarantine
	PinnedUntil Time // when an operator's temporary pin against balance moves ends; Never = no such pin
	// Foreign lists the nodes with a copy that this cluster neither made nor adopted, in
	// order. The copy is kept; see [View.Occupied]. The slice is immutable.
	Foreign []NodeID
	// LastResort is a subset of Foreign. A move or repair may replace the foreign copy on these nodes, but
	// only if it finds no other suitable target (docs/internals/rules.md#s38). The slice is immutable.
	LastResort []NodeID
	Key        string // the key for which a pool created this chain on demand; since feature level 10
}

// Holder returns the holder on node, or nil.
func (c *Chain) Holder(node NodeID) *Holder {
	i := c.HolderIndex(node)
	if i < 0 {
		return nil
	}
	return &c.Holders[i]
}

// HolderIndex returns the index of the holder on node, or -1.
func (c *Chain) HolderIndex(node NodeID) int {
	return slices.IndexFunc(c.Holders, func(h Holder) bool { return h.Node == node })
}

// MoveByID returns the open move with that id, or nil.
func (c *Chain) MoveByID(id MoveID) *Move {
	i := slices.IndexFunc(c.Moves, func(m Move) bool { return m.ID == id })
	if i < 0 {
		return nil
	}
	return &c.Moves[i]
}

// Rebalance returns the open move that has a victim, or nil. There is at most one
// (docs/internals/rules.md#s7).
func (c *Chain) Rebalance() *Move {
	i := slices.IndexFunc(c.Moves, func(m Move) bool { return m.From != "" })
	if i < 0 {
		return nil
	}
	return &c.Moves[i]
}

// SHA256 returns the hash of the current content, "" without content.
func (c *Chain) SHA256() string {
	if c.Content == nil {
		return ""
	}
	return c.Content.SHA256
}

// SizeBytes returns the expected size of one copy: the content's size, or Spec.SizeBytes if there is no
// content. Unlike [View.SizeOf], it ignores the sizes that nodes report.
func (c *Chain) SizeBytes() int64 {
	if c.Content != nil {
		return c.Content.Size
	}
	return c.Spec.SizeBytes
}

// BackedOff reports whether a failure still excludes node as a target at time now.
func (c *Chain) BackedOff(node NodeID, now Time) bool {
	return slices.ContainsFunc(c.Backoffs, func(b Backoff) bool { return b.Node == node && now < b.Until })
}

// Quarantined reports whether the chain is quarantined at time now.
func (c *Chain) Quarantined(now Time) bool { return c.Quarantine != nil && now < c.Quarantine.Until }

// Clone returns a copy whose Holders, Moves and Backoffs may be changed. Everything else
// that c refers to is shared and must be replaced, not changed.
func (c *Chain) Clone() *Chain {
	d := *c
	d.Holders = slices.Clone(c.Holders)
	d.Moves = slices.Clone(c.Moves)
	d.Backoffs = slices.Clone(c.Backoffs)
	return &d
}
