package api

// AdapterRequest is the body of POST /v1/nodes/{id}/steps, with which an adapter says how far its copies
// are, and asks what they must do. Process is a UUID that the adapter creates when it starts.
type AdapterRequest struct {
	Process string `json:"process"`
	// Copies has every copy on the machine, with the result of its last step.
	Copies []CopyState `json:"copies"`
	// Features are the optional steps that the adapter can carry out: stop, set-aside.
	Features []string `json:"features,omitempty" required:"false"`
	// FreeBytes is what a new copy could use on the volume. It counts while no copy reports its own free bytes.
	FreeBytes *uint64 `json:"free_bytes,omitempty" required:"false"`
}

// Features of an adapter.
const (
	FeatureStop     = "stop"      // steps with the role stopped
	FeatureSetAside = "set-aside" // steps with aside; it needs FeatureStop
)

// CopyState is the state of a copy after a step.
type CopyState struct {
	Chain string `json:"chain"`
	ID    string `json:"id"`
	// Step is the number of the last step that has ended; 0: none yet, and the other fields do not count.
	Step uint64 `json:"step" required:"false"`
	// Error says why that step failed. The other fields do not count then.
	Error    NullString `json:"error" required:"false"`
	Role     NullString `json:"role" required:"false"`     // that the copy has now, as in a step
	Address  NullString `json:"address" required:"false"`  // at which clients and other copies reach it
	Position *Position  `json:"position" required:"false"` // null: it has lost data
	// Confirmed has the offset that each connected replica has confirmed to this primary, by node.
	Confirmed map[string]uint64 `json:"confirmed" required:"false"`

	// Unproven is where the data of a copy without a position ends. It only ranks the copies for a grant.
	Unproven *Position `json:"unproven,omitempty" required:"false"`
	// Busy says that a server that serves or follows works on a slow command. The state is the one read last.
	Busy bool `json:"busy,omitempty" required:"false"`
	// FreeBytes is what the copy can still use on its volume.
	FreeBytes *uint64 `json:"free_bytes,omitempty" required:"false"`
	// SizeBytes is what the copy takes there.
	SizeBytes *uint64 `json:"size_bytes,omitempty" required:"false"`
	// Applied is the offset up to which a replica has replayed what it has received.
	Applied *uint64 `json:"applied,omitempty" required:"false"`
	// Progress changes while a copy is being filled and advances, as the bytes of a base backup do.
	Progress uint64 `json:"progress,omitempty" required:"false"`
	// Warning says what an operator must know, such as a setting that the adapter has undone.
	Warning string `json:"warning,omitempty" required:"false"`
}

// Position says how much a copy has. Positions compare by token first. A new, empty copy is at 0 and 0.
type Position struct {
	Token  uint64 `json:"token"`  // the last one in the copy's own data
	Offset uint64 `json:"offset"` // in the software's own unit
}

// Steps has the newest step of each copy.
type Steps struct {
	Steps []Step `json:"steps"`
	// Errors say what is wrong with single copies in the request. Their steps have failed.
	Errors []string `json:"errors,omitempty" required:"false"`
}

// Step says what a copy must be doing. Carry out each step once; skip those that a newer one has replaced.
type Step struct {
	Chain   string            `json:"chain"`
	ID      string            `json:"id"`   // of the chain's data: letters, digits and "-"
	Step    uint64            `json:"step"` // grows with each step of a copy
	Role    string            `json:"role"` // sealed, replica, primary, dropped, stopped
	Acks    int               `json:"acks"`
	Labels  map[string]string `json:"labels"`
	Member  bool              `json:"member"`  // only outside of members is an empty copy at position zero
	Members []string          `json:"members"` // the nodes whose copies count, with the primary
	Seal    uint64            `json:"seal"`    // all tokens up to this one have ended

	Token   uint64     `json:"token"`   // of the primary; 0 unless the role is replica or primary
	Primary NullString `json:"primary"` // its address
	From    *Position  `json:"from"`    // that it had when it was chosen

	Promote   bool       `json:"promote"`   // if the copy is at from, make it lead, with token as its first write
	Attach    []string   `json:"attach"`    // the only replicas that may be connected to this primary
	Successor NullString `json:"successor"` // to which this primary hands over
	Serve     bool       `json:"serve"`     // clients are let in

	// Aside comes with the role dropped: do not delete the data, but keep it as a stopped copy with this id.
	Aside string `json:"aside,omitempty" required:"false"`
	// TimeoutMS is how long the step may take. A server that has not locked its clients out by then
	// must be killed, or else the node kills all servers.
	TimeoutMS int64 `json:"timeout_ms,omitempty" required:"false"`
}
