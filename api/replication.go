package api

// Replication is the state of a database.
type Replication struct {
	Members  []string `json:"members"`  // the nodes whose copies count, with the primary
	Revision uint64   `json:"revision"` // at which a member last entered or left
	Seal     uint64   `json:"seal"`     // all tokens up to this one have ended

	// Only the leader knows the rest, and it changes without a new revision. So only an answer about the
	// present state of one chain has it. A list without since has NoWrites.
	Serving *bool       `json:"serving,omitempty" required:"false"` // the primary lets clients in
	Copies  []CopyStand `json:"copies,omitempty" required:"false"`  // members and holders, by node
	// NoWrites says why the chain confirms no writes now. It is left out if it does.
	NoWrites NullString `json:"no_writes,omitempty" required:"false"`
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
	Trouble  NullString `json:"trouble"` // why it does not confirm writes in time, such as "lags by 5s"

	// Unproven is where the data of a copy without a position seems to end. It ranks the copies for a grant.
	Unproven *Position `json:"unproven,omitempty" required:"false"`
	// BusyTime is for how long its server has worked on a slow command.
	BusyTime *Seconds `json:"busy_seconds,omitempty" required:"false"`
	// FreeBytes is what the copy can still use on its volume, to within 1 %.
	FreeBytes *uint64 `json:"free_bytes,omitempty" required:"false"`
	// SizeBytes is what the copy takes there, to within 1 %.
	SizeBytes *uint64 `json:"size_bytes,omitempty" required:"false"`
	// Applied is the offset up to which a replica has replayed what it has received.
	Applied *uint64 `json:"applied,omitempty" required:"false"`
	// Health says what is wrong with its server or volume, such as "has a full volume (0 B free)".
	Health NullString `json:"health,omitempty" required:"false"`
	// Warning is what its adapter wants an operator to know.
	Warning NullString `json:"warning,omitempty" required:"false"`
}

// GrantRequest is the body of POST /v1/chains/{id}/grant, which gives a vacant database a primary
// although seals are missing. By default, that is the copy with the highest position.
type GrantRequest struct {
	To            NullString `json:"to" required:"false"`
	AllowDataLoss bool       `json:"allow_data_loss" required:"false"`
	Reason        NullString `json:"reason" required:"false"`
	// MachinesOff states that the machines are off on which, by a refusal, the last primary may still serve.
	MachinesOff bool `json:"machines_off,omitempty" required:"false"`
}

// ReplicationStatus adds up the databases.
type ReplicationStatus struct {
	Chains   int      `json:"chains"`
	Sealing  Affected `json:"sealing"`   // they have lost their primary; its nodes may still give a seal
	NoWrites Affected `json:"no_writes"` // their primary confirms no writes
	// Unwritable is how many chains take no writes although they have all their copies.
	Unwritable int `json:"unwritable"`

	Lagging      Affected `json:"lagging"`      // a member lags by more than 2 s
	Disconnected Affected `json:"disconnected"` // a member on a live node does not follow the primary
	Empty        Affected `json:"empty"`        // a member has lost its data

	// LeftBehind are the chains of which nodes keep copies that an operator's grant has left behind.
	LeftBehind Affected `json:"left_behind,omitzero" required:"false"`

	// Full are the chains with a copy on a volume that is full, or nearly full.
	Full Affected `json:"full,omitzero" required:"false"`
	// NotApplying are the chains with a replica that has stopped applying what it receives.
	NotApplying Affected `json:"not_applying,omitzero" required:"false"`
	// Busy are the chains with a server that has worked on a slow command for 10 s or more.
	Busy Affected `json:"busy,omitzero" required:"false"`
	// Warned are the chains about which an adapter has a warning.
	Warned Affected `json:"warned,omitzero" required:"false"`
	// Filling are the chains with a new copy that has been getting its data for 5 s or more.
	Filling Affected `json:"filling,omitzero" required:"false"`

	// Needed has the nodes that some chain cannot do without now, each with the first reason.
	Needed map[string]string `json:"needed"`
}

// Affected counts the chains with one kind of trouble.
type Affected struct {
	Chains   int      `json:"chains"`
	Examples []string `json:"examples,omitempty" required:"false"` // the first few
	Why      string   `json:"why,omitempty" required:"false"`      // of the first one
	Nodes    []string `json:"nodes,omitempty" required:"false"`    // all that it concerns
}

// WaitingCopy is a copy of a database that leaves its node once replicas have caught up.
type WaitingCopy struct {
	Chain string `json:"chain"`
	Why   string `json:"why"`
}
