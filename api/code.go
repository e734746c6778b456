package api

import (
	"net/http"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Code identifies an error for programs; [Problem] also has a text for people.
type Code string

// Error codes. [Status] returns their HTTP status.
const (
	Unauthorized       Code = "unauthorized"
	Forbidden          Code = "forbidden"
	CrossSite          Code = "cross-site" // a web page of another site may have sent the request
	NotFound           Code = "not-found"  // no such path
	WrongNode          Code = "wrong-node" // ask the node in Problem.Node
	MethodNotAllowed   Code = "method-not-allowed"
	LengthRequired     Code = "length-required"
	RangeUnsatisfiable Code = "range-not-satisfiable"
	Internal           Code = "internal" // a defect of the server
	NoLeader           Code = "no-leader"
	OutcomeUnknown     Code = "outcome-unknown"
	StaleProcess       Code = "stale-process" // another process of the program asks what it owns

	// Refusals of the replicated state and of the scheduler.
	Invalid             = Code(placement.Invalid)
	UnknownChain        = Code(placement.UnknownChain)
	UnknownNode         = Code(placement.UnknownNode)
	StaleGeneration     = Code(placement.StaleGeneration)
	StaleContent        = Code(placement.StaleContent)
	TooLarge            = Code(placement.TooLarge)
	IdempotencyMismatch = Code(placement.IdempotencyMismatch)
	Overloaded          = Code(placement.Overloaded)
	Unsupported         = Code(placement.Unsupported)
	NotReady            = Code(placement.NotReady)
	NoLiveCopy          = Code(placement.NoLiveCopy)
	TooFewHolders       = Code(placement.TooFewHolders)
	NoSpace             = Code(placement.NoSpace)
	StaleDecision       = Code(placement.StaleDecision)
	StaleTerm           = Code(placement.StaleTerm)
	StaleConfig         = Code(placement.StaleConfig)
	StaleEpoch          = Code(placement.StaleEpoch)
	StalePlan           = Code(placement.StalePlan)
	NotHolder           = Code(placement.NotHolder)
	AlreadyHolder       = Code(placement.AlreadyHolder)
	MoveOpen            = Code(placement.MoveOpen)
	NoMove              = Code(placement.NoMove)
	Cooling             = Code(placement.Cooling)
	Frozen              = Code(placement.Frozen)
	RepairPaused        = Code(placement.RepairPaused)
	RestoreGuard        = Code(placement.RestoreGuard)
	Pinned              = Code(placement.PinnedChain)
	BelowMinReady       = Code(placement.BelowMinReady)
	LastCopy            = Code(placement.LastCopy)
	CannotStop          = Code(placement.CannotStop)
	OtherZone           = Code(placement.OtherZone)
	NoQuorum            = Code(placement.NoQuorum)
	CopiesDiffer        = Code(placement.CopiesDiffer)
	OverReplicated      = Code(placement.OverReplicated)
	OverCapacity        = Code(placement.OverCapacity)
	IneligibleTarget    = Code(placement.IneligibleTarget)
	BudgetCluster       = Code(placement.BudgetCluster)
	BudgetNode          = Code(placement.BudgetNode)
	NoSource            = Code(placement.NoSource)
	Exists              = Code(placement.Exists)
	NodeNotEmpty        = Code(placement.NodeNotEmpty)
	NodeIDTaken         = Code(placement.NodeIDTaken)
	StaleToken          = Code(placement.StaleToken)
	NoOwner             = Code(placement.NoOwner)
	OwnedCopy           = Code(placement.OwnedCopy)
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
	case NotFound, UnknownChain, UnknownNode:
		return http.StatusNotFound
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
	case NotReady, NoLeader, NoLiveCopy, TooFewHolders, OutcomeUnknown:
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
