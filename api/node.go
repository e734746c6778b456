package api

// Node is a member of the cluster.
type Node struct {
	ID            string            `json:"id"`
	Instance      string            `json:"instance"`
	Incarnation   uint64            `json:"incarnation"`
	Role          string            `json:"role"`
	Voter         bool              `json:"voter"`
	Leader        bool              `json:"leader"`
	State         string            `json:"state"`       // alive, suspect, sick, dead, left
	Heard         *bool             `json:"heard"`       // without a quorum: the answering node hears it by gossip; null: unknown, or there is a quorum
	Eligibility   string            `json:"eligibility"` // eligible, cordoned, draining, drained, drain-failed, maintenance, quarantined
	Zone          string            `json:"zone"`
	Labels        map[string]string `json:"labels"`
	Addresses     Addresses         `json:"addresses"`
	CapacityBytes int64             `json:"capacity_bytes"` // 0: unknown, no limit
	UsedBytes     int64             `json:"used_bytes"`
	Weight        float64           `json:"weight"` // 0..1: a factor of its scores, not a share
	Holders       HolderCounts      `json:"holders"`
	Owners        int               `json:"owners"`   // chains that it owns
	NoSpace       bool              `json:"no_space"` // its disk reserve is reached
	DrainDeadline ClusterTime       `json:"drain_deadline"`
	Maintenance   *Maintenance      `json:"maintenance"` // null: none
	Confirmed     bool              `json:"confirmed"`   // its process is alive and has confirmed all its copies
	Version       string            `json:"version"`

	// Behind says what the node has yet to catch up with: the log, or the primary of a database.
	// Only an answer about one node has it.
	Behind string `json:"behind,omitempty" required:"false"`

	Rack          string             `json:"rack"`           // a failure domain inside the zone
	Resources     map[string]float64 `json:"resources"`      // capacities of named resources
	UsedResources map[string]float64 `json:"used_resources"` // what its copies take of them, in any phase
	LoadCapacity  float64            `json:"load_capacity"`  // relative to other nodes; 0: not given

	Conditions []Condition `json:"conditions"` // what is wrong with it, and why
	NonVoter   bool        `json:"non_voter"`  // it was started with --voter=false
	// QuarantineWhy says why the node is quarantined. It is left out if it is not.
	QuarantineWhy string `json:"quarantine_why,omitempty" required:"false"`

	Drain *Drain `json:"drain"` // null: the node is not draining, drained or drain-failed
	// KeptChains counts the chains of which a node that can be removed keeps deleted or replaced data. A drain
	// does not move that, and a removal gives it up. It is left out for other nodes.
	KeptChains int `json:"kept_chains,omitempty" required:"false"`
	// Capabilities that it announced at its start: numbers (float64) and strings.
	Capabilities map[string]any `json:"capabilities"`
	// Spellings has the capabilities that are numbers and also match as they were typed, such as 10G.
	Spellings map[string]string `json:"spellings,omitempty" required:"false"`
	// Recent telemetry as known to the answering server; null: unknown.
	Load            *float64 `json:"load"`              // run queue per core, smoothed
	FreeBytes       *int64   `json:"free_bytes"`        // on the content volume, above the reserve
	MemoryFreeBytes *int64   `json:"memory_free_bytes"` // available to programs
}

// Condition is something that is wrong with a node.
type Condition struct {
	// failing (why it is not alive), slow-disk, slow-link, service, certificate, name, gossip, raft, calls, stalled,
	// seed
	Kind  string      `json:"kind"`
	Why   string      `json:"why"`
	Since ClusterTime `json:"since"`
}

// NodeAlive is the state of a node whose copies can be live.
const NodeAlive = "alive"

// NodeState is the present state of a node.
type NodeState struct {
	ID    string     `json:"id"`
	State NullString `json:"state"` // as in Node; null: the node was removed

	// With fields=owners, where the node's service can be reached, as in [Owner].
	Address string     `json:"address,omitempty"`
	Zone    NullString `json:"zone,omitempty"`
	// With fields=owners, whether that service fails its health check.
	ServiceFails bool `json:"service_fails,omitempty"`
}

// Addresses are the addresses of a node, as host:port. With TLS, HTTP starts with
// https://.
type Addresses struct {
	Node    string     `json:"node"`
	HTTP    string     `json:"http"`
	Service NullString `json:"service"`
}

// HolderCounts counts a node's copies by phase.
type HolderCounts struct {
	Pulling  int `json:"pulling"`
	Ready    int `json:"ready"`
	Dropping int `json:"dropping"`
}

// NodeList is the answer to GET /v1/nodes.
type NodeList struct {
	Nodes []Node     `json:"nodes"`
	Next  NullString `json:"next"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// Act is the body of requests that need only a reason.
type Act struct {
	Reason NullString `json:"reason" required:"false"`
}

// DrainRequest is the body of POST /v1/nodes/{id}/drain. Without a deadline, the drain
// continues until it is done or cancelled.
type DrainRequest struct {
	Deadline *Duration  `json:"deadline" required:"false"`
	Reason   NullString `json:"reason" required:"false"`
}

// WeightRequest is the body of POST /v1/nodes/{id}/weight.
type WeightRequest struct {
	Weight *float64   `json:"weight"` // 0..1
	Reason NullString `json:"reason" required:"false"`
}

// NodeRemoval is the body of DELETE /v1/nodes/{id}. AllowDataLoss removes the node even if it
// has the last copy of a chain; it requires a reason.
type NodeRemoval struct {
	AllowDataLoss bool       `json:"allow_data_loss" required:"false"`
	Reason        NullString `json:"reason" required:"false"`
}

// Done is the answer to a write that returns nothing else.
type Done struct {
	Revision uint64 `json:"revision"` // revision after the write
	// Warning of a deletion or of a node's removal names the machines on which a primary may still serve.
	Warning string `json:"warning,omitempty" required:"false"`
}

// Assignments is the answer to GET /v1/nodes/{id}/assignments: all copies that a node must
// have, and those that it must delete.
type Assignments struct {
	Lineage     string       `json:"lineage"`
	Incarnation uint64       `json:"incarnation"`
	Revision    uint64       `json:"revision"`
	Assignments []Assignment `json:"assignments"`
	Discard     []CopyRef    `json:"discard"`
	Wanted      bool         `json:"inventory_wanted"` // report the complete inventory
}

// Assignment is one copy that a node must pull, keep or drop.
type Assignment struct {
	Chain    string      `json:"chain"`
	Epoch    uint64      `json:"epoch"`
	Phase    string      `json:"phase"` // pulling, ready, dropping
	Content  *Content    `json:"content"`
	Sources  []Source    `json:"sources"` // live copies to pull from; empty for a chain's first copy
	Spec     Spec        `json:"spec"`
	Deadline ClusterTime `json:"deadline"`
	First    bool        `json:"first"` // the chain has never had a copy: create an empty one
	// Cause is why a pulling copy is made. A runner with a queue should begin with "repair", and end with
	// "balance".
	Cause string `json:"cause,omitempty"`
	// Adopt means that the node already has the copy. It keeps the bytes under the new
	// epoch and reports the copy as ready.
	Adopt bool `json:"adopt"`
	// Successors are the live copies that remain after a drop. Before dropping, check that
	// one of them has the same bytes.
	Successors []Source `json:"successors"`
}

// Source is a node with a live copy.
type Source struct {
	Node    string `json:"node"`
	Address string `json:"address"`
}

// CopyRef names one copy by its fencing number.
type CopyRef struct {
	Chain string `json:"chain"`
	Epoch uint64 `json:"epoch"`
}

// Reports is the body of POST /v1/nodes/{id}/reports. With Inventory, it is the complete
// list of the node's copies, required after every start. Revision is the revision of the
// assignments when the copies were listed: a missing copy of a chain that has changed since
// is ignored. Without it, the list is taken as current.
//
// An inventory may be sent in parts, sorted by chain id. Each part is complete for the
// chains after After, up to and including Until; the last part has no Until.
type Reports struct {
	Lineage     string   `json:"lineage"`
	Incarnation uint64   `json:"incarnation"`
	Revision    uint64   `json:"revision" required:"false"`
	Inventory   bool     `json:"inventory" required:"false"`
	After       string   `json:"after,omitempty" required:"false"`
	Until       string   `json:"until,omitempty" required:"false"`
	NoSpace     bool     `json:"no_space" required:"false"`
	Reports     []Report `json:"reports" required:"false"`
	// Load is what chains cost on this node now. With no other news, nothing is committed.
	Load []ChainLoad `json:"load" required:"false"`
}

// ChainLoad is what a chain costs on a node: requests or bytes per second, CPU, or anything
// else, but the same for all chains.
type ChainLoad struct {
	Chain string  `json:"chain"`
	Value float64 `json:"value" minimum:"0" maximum:"1000000000000"`
}

// Report is the state of one copy.
type Report struct {
	Chain      string     `json:"chain"`
	Epoch      uint64     `json:"epoch"`
	Phase      string     `json:"phase"` // pulling, ready, failed, dropped, lost, kept
	SHA256     NullString `json:"sha256" required:"false"`
	SizeBytes  int64      `json:"size_bytes" required:"false"`
	BytesDone  int64      `json:"bytes_done" required:"false"`
	BytesTotal int64      `json:"bytes_total" required:"false"`
	Error      NullString `json:"error" required:"false"`
	Successor  NullString `json:"successor" required:"false"` // with kept: the node whose copy is wrong; null: there is no other copy
}

// ReportAnswer is the answer to reports: what to do with unlisted copies, and which items
// were refused.
type ReportAnswer struct {
	Revision uint64       `json:"revision"`
	Copies   []CopyAnswer `json:"copies"`
}

// CopyAnswer is the verdict on one copy. For an unlisted copy of an inventory it is adopt,
// discard, wait or orphan. For other reports it is stale-epoch if nothing changed, because
// the copy is not assigned to the node under that epoch. A node must only delete copies that
// its assignments list under discard or as dropping.
type CopyAnswer struct {
	Chain   string `json:"chain"`
	Epoch   uint64 `json:"epoch"`
	Verdict string `json:"verdict"`
}

// OrphanList is the answer to GET /v1/nodes/{id}/orphans: copies that are kept until an
// operator adopts or deletes them.
type OrphanList struct {
	Orphans []Orphan   `json:"orphans"`
	Next    NullString `json:"next"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// Orphan is a copy that no chain uses, and that is kept because it may have data that no other copy has.
type Orphan struct {
	Chain     string     `json:"chain"`
	Epoch     uint64     `json:"epoch"`
	SHA256    NullString `json:"sha256"`
	SizeBytes int64      `json:"size_bytes"`

	Foreign     bool `json:"foreign"`      // this cluster did not make the copy
	ChainExists bool `json:"chain_exists"` // its chain exists, with other copies or none

	Data string `json:"data,omitempty" required:"false"` // its id at the adapter, if its chain was a database
	// Doubted says that the copy's history is not known: its node had it before it joined, before a restore, or
	// before the chain's data was given up.
	Doubted bool `json:"doubted,omitempty" required:"false"`
	// Expires is when the copy is erased, if it is kept because its owner did not finish a hand-over.
	Expires ClusterTime `json:"expires,omitempty" required:"false"`
}
