package placement

import (
	"fmt"
	"time"
)

// Kind is what a decision does.
type Kind string

// Kinds of decisions.
const (
	KindAssign   Kind = "assign"    // add a copy: a repair, or the second half of an evict-first move
	KindOpenMove Kind = "open-move" // open a move with a victim
	KindComplete Kind = "complete"  // complete a move whose target is ready: the victim drops
	KindCallOff  Kind = "call-off"  // cancel a move
	KindDrop     Kind = "drop"      // drop a surplus copy

	KindGrant    Kind = "grant"     // a process becomes the owner of a chain
	KindHandOver Kind = "hand-over" // the owner is asked to give the chain back
	KindRelease  Kind = "release"   // the owner has given the chain back
	KindExpire   Kind = "expire"    // the owner's lease has expired, or its process is known to have ended
	KindMembers  Kind = "members"   // a copy joins or leaves the members of a database; see [Member]
)

// ReasonName is the machine-readable reason for a decision.
type ReasonName string

// Names of reasons.
const (
	ReasonBelowDesired  ReasonName = "below-desired"   // fewer copies than desired
	ReasonFirstCopy     ReasonName = "first-copy"      // the chain has never had a copy
	ReasonRefill        ReasonName = "refill"          // the second stage of an evict-first move
	ReasonBelowFloor    ReasonName = "below-floor"     // the score is below the floor, and there is a better node
	ReasonSwap          ReasonName = "swap"            // the first half of an exchange that balances two nodes
	ReasonOutsized      ReasonName = "outsized"        // the copy alone overloads its node, so it moves to a larger node
	ReasonMakeRoom      ReasonName = "make-room"       // the copy makes room for another chain that fits nowhere else
	ReasonIneligible    ReasonName = "ineligible"      // the holder's node no longer satisfies the chain
	ReasonScorerObjects ReasonName = "scorer-objects"  // the scorer does not allow the holder's node to keep the copy
	ReasonDraining      ReasonName = "draining"        // the holder's node is draining
	ReasonForced        ReasonName = "forced"          // an operator requested it
	ReasonDeadline      ReasonName = "deadline"        // no progress until the deadline
	ReasonTooSlow       ReasonName = "too-slow"        // another node should finish the copy much sooner
	ReasonTargetLost    ReasonName = "target-lost"     // the target is lost, gone or no longer eligible
	ReasonTargetFailed  ReasonName = "target-failed"   // the target reported a failure
	ReasonTargetReady   ReasonName = "target-ready"    // the target reported its copy ready
	ReasonReturned      ReasonName = "returned"        // the missing copy came back: its replacement is not needed
	ReasonSurplus       ReasonName = "surplus"         // more live copies than desired
	ReasonReplaced      ReasonName = "replaced"        // a lost copy has been replaced
	ReasonChainGone     ReasonName = "chain-deleted"   // the chain was deleted
	ReasonVictimGone    ReasonName = "victim-gone"     // the victim's copy was gone before the drop was ordered
	ReasonSuperseded    ReasonName = "superseded"      // newer content replaced what was being pulled
	ReasonRestored      ReasonName = "restored"        // a snapshot was restored
	ReasonNodeRemoved   ReasonName = "node-removed"    // the operator removed the node
	ReasonAllowDataLoss ReasonName = "allow-data-loss" // the operator gave up the last copy
	ReasonWrongBytes    ReasonName = "wrong-bytes"     // the copy could not prove that it has the content
	ReasonCancelled     ReasonName = "cancelled"       // an operator cancelled the move

	// Reasons for changes of owner. Hand-overs, and the releases that follow them, use a YieldCause instead.
	ReasonChosen       ReasonName = "chosen"        // the best candidate for a chain without an owner
	ReasonSuccessor    ReasonName = "successor"     // the previous owner handed the chain over to this one
	ReasonGivenBack    ReasonName = "given-back"    // the owner's node stops, or its lease has ended
	ReasonGaveUp       ReasonName = "gave-up"       // the owner's service gave up the chain without being asked
	ReasonLeaseExpired ReasonName = "lease-expired" // the owner did not renew its lease in time
	ReasonProcessEnded ReasonName = "process-ended" // the owner's process ended before its lease expired

	ReasonEntered  ReasonName = "entered"  // the copy became a [Member], so the primary may replicate to it
	ReasonDetached ReasonName = "detached" // the primary no longer needs the copy
)

// Reason says why a decision was made: a name for programs, a text for people.
type Reason struct {
	Name   ReasonName
	Detail string
}

// String returns "name: detail", or the name alone.
func (r Reason) String() string {
	if r.Detail == "" {
		return string(r.Name)
	}
	return string(r.Name) + ": " + r.Detail
}

// Decision is a change to one chain that the scheduler proposes and the state machine
// accepts or refuses.
type Decision struct {
	Kind          Kind
	Cause         Cause
	Chain         ChainID
	ChainRevision Revision // the chain's revision at planning; the decision is refused if that has changed
	Move          MoveID   // the open move to complete or cancel, or the evict-first move that gets its target
	From          NodeID
	To            NodeID
	Source        NodeID // a live copy to pull from; "" for a chain's first copy
	Mode          SwapMode
	ScoreFrom     Score
	ScoreTo       Score
	Forced        Revision // the queued forced move that this decision opens, 0 = none
	Reason        Reason
	Relief        bool // the source node lacks CPU or memory (docs/internals/rules.md#s36); since feature level 13
	// ScoredBy names the origin of the user's score that put the source node below the score floor: "source
	// NAME" for a pushed score, or "scorer NAME". It is "" for other decisions, and below feature level 14.
	ScoredBy string
}

// Code is the machine-readable reason for a refusal. The empty code means that the request was accepted.
type Code string

// Refusal codes. Package api sends them to clients, with an HTTP status.
const (
	Accepted            Code = ""
	Invalid             Code = "invalid"
	UnknownChain        Code = "unknown-chain"
	UnknownNode         Code = "unknown-node"
	StaleGeneration     Code = "stale-generation"
	StaleContent        Code = "stale-content"
	TooLarge            Code = "too-large"
	IdempotencyMismatch Code = "idempotency-mismatch"
	Overloaded          Code = "overloaded"
	Unsupported         Code = "unsupported"
	NotReady            Code = "not-ready"
	NoLiveCopy          Code = "no-live-copy"
	TooFewHolders       Code = "too-few-holders"
	NoSpace             Code = "no-space"
	StaleDecision       Code = "stale-decision"
	StaleTerm           Code = "stale-term"
	StaleConfig         Code = "stale-config"
	StaleEpoch          Code = "stale-epoch"
	StalePlan           Code = "stale-plan"
	NotHolder           Code = "not-holder"
	AlreadyHolder       Code = "already-holder"
	MoveOpen            Code = "move-open"
	NoMove              Code = "no-move"
	Cooling             Code = "cooling"
	Frozen              Code = "frozen"
	RepairPaused        Code = "repair-paused"
	RestoreGuard        Code = "restore-guard"
	PinnedChain         Code = "pinned"
	BelowMinReady       Code = "below-min-ready"
	LastCopy            Code = "last-copy"
	CannotStop          Code = "cannot-stop"
	OtherZone           Code = "other-zone"
	NoQuorum            Code = "no-quorum"
	CopiesDiffer        Code = "copies-differ"
	OverReplicated      Code = "over-replicated"
	OverCapacity        Code = "over-capacity"
	IneligibleTarget    Code = "ineligible-target"
	BudgetCluster       Code = "budget-cluster"
	BudgetNode          Code = "budget-node"
	NoSource            Code = "no-source"
	Exists              Code = "exists"
	NodeNotEmpty        Code = "node-not-empty"
	NodeIDTaken         Code = "node-id-taken"
	StaleToken          Code = "stale-token"
	NoOwner             Code = "no-owner"
	OwnedCopy           Code = "owned-copy"
)

// Verdict is the state machine's answer to a decision.
type Verdict struct {
	Code   Code
	Detail string // text for people; empty if accepted
}

// Refuse returns a refusal.
func Refuse(code Code, format string, args ...any) Verdict {
	return Verdict{Code: code, Detail: fmt.Sprintf(format, args...)}
}

// OK reports whether the decision was accepted.
func (v Verdict) OK() bool { return v.Code == Accepted }

// Record is a decision and its verdict in the replicated history.
type Record struct {
	Revision Revision // position in the history
	Decision Decision
	Verdict  Code
	Index    uint64 // raft index of the log entry
	Term     uint64 // raft term of the log entry
	Actor    string
	At       Time
	Wall     time.Time // for display only
}

// Forced is an operator's request to move a chain. It is queued until the scheduler opens
// the move, or it expires.
type Forced struct {
	ID      Revision
	Chain   ChainID
	From    NodeID // "" = the scheduler chooses the victim with the lowest score
	To      NodeID // "" = the scheduler chooses the target
	Actor   string
	Reason  string
	Expires Time
}
