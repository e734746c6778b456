package api

import "time"

// MaintenanceDefault is how long maintenance lasts if the request does not say it.
const MaintenanceDefault = 15 * time.Minute

// Maintenance is a planned absence of a node. Until it is over, the node's copies stay and are
// not replaced, and the node gets no new ones. It ends early once the node has been away, is
// back, and has confirmed its copies.
type Maintenance struct {
	Until  ClusterTime `json:"until"`
	Reason NullString  `json:"reason"`
}

// MaintenanceRequest is the body of POST /v1/nodes/{id}/maintenance. With End, the request does
// the same as DELETE.
type MaintenanceRequest struct {
	For    *Duration  `json:"for" required:"false"` // null: 15m
	Reason NullString `json:"reason" required:"false"`
	End    bool       `json:"end,omitempty" required:"false"` // omitted if false, for nodes that do not know it
}

// CanStop is the answer to GET /v1/nodes/{id}/can-stop. The lists have the first entries only;
// the totals count all or, for several nodes, at least those of one.
type CanStop struct {
	OK            bool          `json:"ok"`
	Blockers      []StopBlocker `json:"blockers"`
	BlockersTotal int           `json:"blockers_total"`
	ReadOnly      []StopBlocker `json:"read_only"` // chains that cannot take uploads meanwhile; they do not block
	ReadOnlyTotal int           `json:"read_only_total"`
	VotersLeft    int           `json:"voters_left"` // other voters: alive, caught up, not in maintenance

	// Notes has risks that do not block.
	Notes []string `json:"notes,omitempty" required:"false"`
}

// StopBlocker is one reason why a node may not be stopped.
type StopBlocker struct {
	Code  Code       `json:"code"`  // last-copy, below-min-ready, no-quorum, other-zone, too-few-holders, no-owner, replica-needed
	Chain NullString `json:"chain"` // null: it does not concern a chain
	Text  string     `json:"text"`
}
