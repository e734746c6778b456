package api

// Replication is the state of a chain with acks.
type Replication struct {
	Members  []string `json:"members"`  // the nodes whose copies count, with the primary
	Revision uint64   `json:"revision"` // at which a member last entered or left
	Seal     uint64   `json:"seal"`     // all tokens up to this one have ended

	// Only the leader knows the rest, and it changes without a new revision. So only an answer about the
	// present state of one chain has it.
	Serving *bool       `json:"serving,omitempty" required:"false"` // the primary lets clients in
	Copies  []CopyStand `json:"copies,omitempty" required:"false"`  // members and holders, by node
}

// CopyStand is what a node has last said about its copy.
type CopyStand struct {
	Node     string     `json:"node"`
	Member   bool       `json:"member"`
	Role     string     `json:"role"` // primary, replica, sealed, unknown
	Address  NullString `json:"address"`
	Position *Position  `json:"position"`    // null: it has lost data, or the role is unknown
	Lag      *uint64    `json:"lag"`         // offset that it has not confirmed; null: it is not connected
	LagTime  *Seconds   `json:"lag_seconds"` // for how long the primary has had the oldest of that
	Error    NullString `json:"error"`
}

// GrantRequest is the body of POST /v1/chains/{id}/grant, which gives a vacant chain with acks a primary
// although seals are missing. By default, that is the copy with the highest position.
type GrantRequest struct {
	To            NullString `json:"to" required:"false"`
	AllowDataLoss bool       `json:"allow_data_loss" required:"false"`
	Reason        NullString `json:"reason" required:"false"`
}
