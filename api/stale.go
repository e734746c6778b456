package api

import "time"

// HeaderStale is in the answer to a read if no leader confirms the state of the answering node. Its
// value is StaleUnconfirmed or StaleExpired.
const HeaderStale = "Holdfast-Stale"

// How far an answer that no leader confirms can be trusted. It has the last state that the answering node
// knows. That node cannot tell whether the cluster has no leader, or it is cut off from one.
const (
	// StaleUnconfirmed says that owners, workers, nodes and copies may have changed since.
	StaleUnconfirmed = "unconfirmed"
	// StaleExpired also says that every lease that the node knows of has run out. Unless a leader
	// elsewhere has renewed them, their owners have stopped.
	StaleExpired = "expired"
	// StaleContinuing replaces StaleExpired for a pool or chain with on_silence continue: its owners may go on.
	// Only the field stale of a body has this value. [HeaderStale] still says expired.
	StaleContinuing = "continuing"
)

// Staleness says that a status is the last one that the answering node knows, and not the present one.
type Staleness struct {
	State string `json:"state"` // unconfirmed, expired
	// Since is when the node last heard a leader; null: not since it started.
	Since *time.Time `json:"since"`
	For   Seconds    `json:"for"` // the time since then, or since its start
	// Behind says why its state is not current although it knows a leader; null: it knows none.
	Behind NullString `json:"behind"`
}
