package api

import (
	"net/http"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Code identifies an error for programs; [Problem] also has a text for people.
type Code string

// Error codes. [Status] returns their HTTP status. Their comments become docs/reference/errors.md.
const (
	Unauthorized       Code = "unauthorized"          // the request has no valid token
	Forbidden          Code = "forbidden"             // the token's role does not allow this
	CrossSite          Code = "cross-site"            // a web page of another site may have sent the request
	NotFound           Code = "not-found"             // there is no such path
	WrongNode          Code = "wrong-node"            // another node must be asked; the answer names it
	MethodNotAllowed   Code = "method-not-allowed"    // the path does not have this method
	LengthRequired     Code = "length-required"       // an upload needs a Content-Length
	RangeUnsatisfiable Code = "range-not-satisfiable" // the range lies outside the content
	Internal           Code = "internal"              // a defect of the server; see its log
	NoLeader           Code = "no-leader"             // the node knows no leader
	OutcomeUnknown     Code = "outcome-unknown"       // no answer came, and the change may have been made
	StaleProcess       Code = "stale-process"         // another process of the program asks what it owns

	// Refusals of the replicated state and of the scheduler.
	Invalid             = Code(placement.Invalid)             // a value is wrong; the answer names the field
	UnknownChain        = Code(placement.UnknownChain)        // there is no such chain
	UnknownNode         = Code(placement.UnknownNode)         // there is no such node
	StaleGeneration     = Code(placement.StaleGeneration)     // a precondition failed: the chain or configuration has changed
	StaleContent        = Code(placement.StaleContent)        // a precondition failed: the content has changed
	TooLarge            = Code(placement.TooLarge)            // the request exceeds a limit, which the answer names
	IdempotencyMismatch = Code(placement.IdempotencyMismatch) // the idempotency key was used for another request
	Overloaded          = Code(placement.Overloaded)          // the node has too many such requests
	Unsupported         = Code(placement.Unsupported)         // this node, or the cluster's feature level, lacks the feature
	NotReady            = Code(placement.NotReady)            // the node is starting, or behind its leader
	NoLiveCopy          = Code(placement.NoLiveCopy)          // the chain has no content, or none that can be read now
	TooFewHolders       = Code(placement.TooFewHolders)       // too few disks could store the content
	NoSpace             = Code(placement.NoSpace)             // a disk has no room
	StaleDecision       = Code(placement.StaleDecision)       // the chain or node has changed since the decision was made
	StaleTerm           = Code(placement.StaleTerm)           // the decision was made by an earlier leader
	StaleConfig         = Code(placement.StaleConfig)         // the decision was made with an earlier configuration
	StaleEpoch          = Code(placement.StaleEpoch)          // the report is about an earlier task or run of the node
	StalePlan           = Code(placement.StalePlan)           // the cluster has changed since the forecast; make a new one
	NotHolder           = Code(placement.NotHolder)           // the node has no such copy
	AlreadyHolder       = Code(placement.AlreadyHolder)       // the node has a copy already
	MoveOpen            = Code(placement.MoveOpen)            // the chain is being moved already
	NoMove              = Code(placement.NoMove)              // the chain has no move that can be cancelled
	Cooling             = Code(placement.Cooling)             // the chain is in its cooldown, or quarantined
	Frozen              = Code(placement.Frozen)              // the cluster is frozen; see holdfast thaw
	RepairPaused        = Code(placement.RepairPaused)        // repair is paused, because many nodes vanished at once
	RestoreGuard        = Code(placement.RestoreGuard)        // after a restore, some nodes have not reported their copies yet
	Pinned              = Code(placement.PinnedChain)         // the chain is pinned
	BelowMinReady       = Code(placement.BelowMinReady)       // the chain would have too few live copies
	LastCopy            = Code(placement.LastCopy)            // the last copy or voter would be lost, or no copy is left
	CannotStop          = Code(placement.CannotStop)          // the node may not be stopped now; the answer says why
	OtherZone           = Code(placement.OtherZone)           // a node of another zone is in maintenance
	NoQuorum            = Code(placement.NoQuorum)            // too few voters would be left
	CopiesDiffer        = Code(placement.CopiesDiffer)        // the copies to adopt differ; say which is right
	OverReplicated      = Code(placement.OverReplicated)      // the chain needs no further copy
	OverCapacity        = Code(placement.OverCapacity)        // the copy does not fit on the node
	IneligibleTarget    = Code(placement.IneligibleTarget)    // the node may not hold or own the chain
	BudgetCluster       = Code(placement.BudgetCluster)       // the cluster has as many open moves as it may
	BudgetNode          = Code(placement.BudgetNode)          // the node has as many open moves as it may
	NoSource            = Code(placement.NoSource)            // no node that is alive has the data
	Exists              = Code(placement.Exists)              // what the request would create exists
	NodeNotEmpty        = Code(placement.NodeNotEmpty)        // the node must be drained or stopped before it is removed
	NodeIDTaken         = Code(placement.NodeIDTaken)         // another node has this id or address
	StaleToken          = Code(placement.StaleToken)          // the owner's token is missing, or no longer valid
	NoOwner             = Code(placement.NoOwner)             // the chain has no owner, or would have none
	QuotaExceeded       = Code(placement.QuotaExceeded)       // the state has no room for a new chain or a larger spec
	OwnedCopy           = Code(placement.OwnedCopy)           // the node must hand the chain over before its copy can go
	UnknownPool         = Code(placement.UnknownPool)         // there is no such pool
	UnknownSession      = Code(placement.UnknownSession)      // the worker's session has ended; it owns nothing
	NoWorker            = Code(placement.NoWorker)            // no worker of the pool can take a chain now
	PoolFull            = Code(placement.PoolFull)            // the pool has as many chains as chains_max allows

	// Refusals that concern chains on demand.
	CannotStart Code = "cannot-start" // workers could not start the key's new chain, which has just been deleted

	// Refusals that concern databases.
	ReplicaNeeded Code = "replica-needed" // without the node, too few members of a chain would be caught up
	SealsMissing  Code = "seals-missing"  // confirmed writes may be lost; allow_data_loss accepts that
)

// Status returns the HTTP status of a code, by default 409: the request conflicts with the
// present state.
func Status(code Code) int {
	switch code {
	case Invalid:
		return http.StatusBadRequest
	case Unauthorized:
		return http.StatusUnauthorized
	case Forbidden, CrossSite:
		return http.StatusForbidden
	case NotFound, UnknownChain, UnknownNode, UnknownPool:
		return http.StatusNotFound
	case UnknownSession:
		return http.StatusGone
	case WrongNode:
		return http.StatusMisdirectedRequest
	case MethodNotAllowed:
		return http.StatusMethodNotAllowed
	case LengthRequired:
		return http.StatusLengthRequired
	case StaleGeneration, StaleContent:
		return http.StatusPreconditionFailed
	case TooLarge:
		return http.StatusRequestEntityTooLarge
	case RangeUnsatisfiable:
		return http.StatusRequestedRangeNotSatisfiable
	case IdempotencyMismatch:
		return http.StatusUnprocessableEntity
	case Overloaded:
		return http.StatusTooManyRequests
	case Internal:
		return http.StatusInternalServerError
	case Unsupported:
		return http.StatusNotImplemented
	case NotReady, NoLeader, NoLiveCopy, TooFewHolders, OutcomeUnknown, NoWorker:
		return http.StatusServiceUnavailable
	case NoSpace:
		return http.StatusInsufficientStorage
	default:
		return http.StatusConflict
	}
}

// Retryable reports whether the same request with the same idempotency key may succeed
// later.
func (c Code) Retryable() bool {
	switch c {
	case NotReady, NoLeader, OutcomeUnknown, Overloaded, TooFewHolders:
		return true
	default:
		return false
	}
}
