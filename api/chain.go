package api

// Spec is the specification of a chain. In a request, null or absent means the cluster's
// default. Answers always have desired, size_bytes, weight and policy.
type Spec struct {
	Desired     *int              `json:"desired" required:"false" minimum:"0" maximum:"9"` // 0 only in a pool
	MinReady    *int              `json:"min_ready" required:"false" minimum:"1" maximum:"9"`
	SizeBytes   *int64            `json:"size_bytes" required:"false" minimum:"0" maximum:"1125899906842624"`
	Weight      *float64          `json:"weight" required:"false"`
	Labels      map[string]string `json:"labels" required:"false"`
	Policy      NullString        `json:"policy" required:"false"` // eager, lazy, pinned
	Floor       *float64          `json:"floor" required:"false" minimum:"0" maximum:"1"`
	Gap         *float64          `json:"gap" required:"false" minimum:"0" maximum:"1"`
	Cooldown    *Duration         `json:"cooldown" required:"false"`
	RepairDelay *Duration         `json:"repair_delay" required:"false"`
	Require     []string          `json:"require" required:"false"`
	Prefer      []string          `json:"prefer" required:"false"`

	Spread       NullString `json:"spread" required:"false"`                               // even, none
	MaxPerZone   *int       `json:"max_per_zone" required:"false" minimum:"1" maximum:"9"` // null: according to spread
	AntiAffinity []string   `json:"anti_affinity" required:"false"`                        // "key=value" of other chains' labels, or "chain=id"
	Colocate     []string   `json:"colocate" required:"false"`
	Near         []string   `json:"near" required:"false"` // expressions over nodes

	Owned *bool `json:"owned,omitempty" required:"false"` // one of the holders owns the chain; null: as it was

	// In a request, these two stay as they were if they are null or absent, so that a client that
	// does not know them cannot clear them. Answers have them if the chain does.
	Uses    map[string]float64 `json:"uses,omitzero" required:"false"`     // what one copy takes of named resources; {}: nothing
	Isolate NullString         `json:"isolate,omitempty" required:"false"` // zone, rack, none: what copies must never share

	// Pool makes a worker of this pool the owner; the chain then has no copies. It never changes, so
	// null means: as it was.
	Pool NullString `json:"pool,omitempty" required:"false"`

	// Acks makes the chain a database. Its software replicates itself, and answers a write only when so many replicas
	// besides the primary have it. It never changes, so null means: as it was.
	Acks *int `json:"acks,omitempty" required:"false" minimum:"0" maximum:"8"`

	// OnSilence says what the primary of a database does when no server answers. With continue, it serves
	// while acks replicas renew its lease. Null means: as it was. Answers have it if it is continue.
	OnSilence NullString `json:"on_silence,omitempty" required:"false"` // stop (default), continue
}

// IsolateNone is the value of [Spec].Isolate that ends a chain's isolation.
const IsolateNone = "none"

// Chain is a chain with its state.
type Chain struct {
	ID                string      `json:"id"`
	Generation        uint64      `json:"generation"` // last change of its spec; the ETag
	Revision          uint64      `json:"revision"`   // last change of any kind
	Health            string      `json:"health"`     // healthy, under, over, unavailable, unplaceable, quarantined
	Spec              Spec        `json:"spec"`
	Holders           []Holder    `json:"holders"`
	Moves             []Move      `json:"moves"`
	LastRebalance     ClusterTime `json:"last_rebalance"`
	CooldownRemaining Seconds     `json:"cooldown_remaining"` // 0: balance may move it
	Content           *Content    `json:"content"`
	Owner             *Owner      `json:"owner"`        // null: none
	Vacant            *Vacancy    `json:"vacant"`       // null: it has an owner, or needs none
	Load              *float64    `json:"load"`         // measured, as it was last committed; null: not measured
	PinnedUntil       ClusterTime `json:"pinned_until"` // null: not pinned for a time; see also the spec's policy
	Quarantine        *Quarantine `json:"quarantine"`
	Unplaceable       []Obstacle  `json:"unplaceable" nullable:"true"` // reasons, most frequent first; null unless health is unplaceable
	Unadopted         []string    `json:"unadopted"`                   // nodes with data of this chain that the cluster has not adopted

	// Shortfall says why the nodes cannot give the chain all its copies, because of its uses, its
	// isolation, or too few adapters. Only an answer about one chain has it.
	Shortfall string `json:"shortfall,omitempty" required:"false"`
	// NeedsRoom is set instead if the nodes are large enough, but other copies have to move first.
	NeedsRoom string `json:"needs_room,omitempty" required:"false"`

	// Exposure is left out if the copies are spread well. It depends on all nodes, so only the present
	// state of a single chain and a list that is filtered by risk have it.
	Exposure *Exposure `json:"exposure,omitempty"`

	// BelowFloor has the copies that score below the floor. Only a list that is filtered by below_floor has it.
	BelowFloor []LowCopy `json:"below_floor,omitempty" required:"false"`

	// Stale is set if no leader confirms health, holders and owner: to unconfirmed, expired or continuing.
	// Only an answer about one chain has it; a list has the header Holdfast-Stale.
	Stale string `json:"stale,omitempty" required:"false"`

	// Key is the key for which its pool has created the chain on demand.
	Key string `json:"key,omitempty" required:"false"`

	// Replication is left out unless the chain is a database.
	Replication *Replication `json:"replication,omitempty"`

	// Warnings of a PUT name the conditions that match no node, or exclude none; those of a grant, an empty copy.
	Warnings []string `json:"warnings,omitempty" required:"false"`
}

// Owner is the node that may act alone for a chain.
type Owner struct {
	Node    string      `json:"node"`
	Address string      `json:"address"` // service address, by default the HTTP address; for a database, that of the copy
	Zone    NullString  `json:"zone"`
	Token   uint64      `json:"token"` // larger than that of every earlier owner
	Since   ClusterTime `json:"since"`
	State   string      `json:"state"` // active, yielding

	// Name is what the owner calls itself, if it is a worker. Node is then POOL:SESSION.
	Name NullString `json:"name,omitempty" required:"false"`
}

// Vacancy says that a chain needs an owner and has none.
type Vacancy struct {
	Since ClusterTime `json:"since"`
	Why   string      `json:"why"`
}

// HandoverRequest is the body of POST /v1/chains/{id}/handover. By default, the cluster
// chooses the next owner. For a chain of a pool, To is POOL:SESSION, or a name that one worker has.
type HandoverRequest struct {
	To     NullString `json:"to" required:"false"`
	Reason NullString `json:"reason" required:"false"`
}

// Obstacle is a reason why nodes cannot take a copy of a chain.
type Obstacle struct {
	Nodes    int      `json:"nodes"` // how many it applies to
	Code     string   `json:"code"`
	Why      string   `json:"why"`      // starts with "the node"
	Examples []string `json:"examples"` // the first nodes
}

// Holder is a node that has or receives a copy of a chain.
type Holder struct {
	Node    string     `json:"node"`
	Address string     `json:"address"` // service address, by default the HTTP address; for a database, that of the copy
	Zone    NullString `json:"zone"`
	Phase   string     `json:"phase"` // pulling, ready, dropping
	Marks   []string   `json:"marks"` // lost, unconfirmed
	Live    bool       `json:"live"`
	Epoch   uint64     `json:"epoch"`
	Source  NullString `json:"source"` // node that it pulls from; null for the chain's first copy
	Error   NullString `json:"error"`  // last reported failure
}

// Move is one open transfer of a chain. A repair has no from.
type Move struct {
	ID         uint64      `json:"id"`
	Chain      string      `json:"chain"`
	Cause      string      `json:"cause"` // forced, repair, drain, constraint, balance
	From       NullString  `json:"from"`
	To         string      `json:"to"`
	Phase      string      `json:"phase"` // pulling, waiting, dropping
	Opened     ClusterTime `json:"opened"`
	Deadline   ClusterTime `json:"deadline"`
	BytesDone  int64       `json:"bytes_done"`
	BytesTotal int64       `json:"bytes_total"`
	ScoreFrom  *float64    `json:"score_from"` // null: not scored
	ScoreTo    *float64    `json:"score_to"`
}

// Content is the current version of a chain's bytes.
type Content struct {
	Version uint64 `json:"version"` // revision that committed it
	SHA256  string `json:"sha256"`  // lower-case hex
	Size    int64  `json:"size"`    // bytes
}

// Quarantine says why a chain is not moved for a while.
type Quarantine struct {
	Since    ClusterTime `json:"since"`
	Until    ClusterTime `json:"until"`
	Failures int         `json:"failures"`
	Error    NullString  `json:"error"`
}

// ChainPut is the body of PUT /v1/chains/{id}. It may be the answer of a GET: read-only
// fields are ignored.
type ChainPut struct {
	Spec Spec `json:"spec" required:"false"`
	// From is the node whose existing copy becomes the chain's content. It is required if
	// nodes have reported different copies (code copies-differ).
	From   NullString `json:"from,omitempty" required:"false"`
	Reason NullString `json:"reason" required:"false"`
	// Verbatim stores the conditions exactly as they are, for a spec that was read from a cluster or a backup.
	Verbatim bool `json:"verbatim,omitempty" required:"false"`
	// Restore marks a step of restoring the chain from a backup. The audit names it restore-chain, and an
	// existing chain may become owned even above the quota. It needs feature level 12.
	Restore bool `json:"restore,omitempty" required:"false"`
}

// ChainRemoval is the body of DELETE /v1/chains/{id}.
type ChainRemoval struct {
	IfEmpty bool       `json:"if_empty" required:"false"`        // refuse with stale-content if the chain has data
	Purge   bool       `json:"purge,omitempty" required:"false"` // keep nothing for an undelete; the chain may be deleted already
	Reason  NullString `json:"reason" required:"false"`
}

// ChainList is the answer to GET /v1/chains. With since, it has the chains that changed
// after that revision and the ids of deleted ones, in the order of their changes. Continue
// from Revision. Reset means that the changes are no longer known: list all chains again.
//
// Nodes are the nodes whose state changed after since. A ready copy without marks is live
// if its node is alive, so this may change Live without changing the chain.
//
// With fields=owners, Owners replaces Chains, and Nodes has addresses. The first page of all
// chains then has all nodes.
type ChainList struct {
	Chains   []Chain      `json:"chains"`
	Owners   []ChainOwner `json:"owners,omitempty"`
	Next     NullString   `json:"next"`
	Deleted  []string     `json:"deleted"`
	Nodes    []NodeState  `json:"nodes"`
	Revision uint64       `json:"revision"`
	Reset    bool         `json:"reset"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// FieldsOwners is the value of the parameter fields for which a [ChainList] has Owners.
const FieldsOwners = "owners"

// ChainOwner is the part of a [Chain] that its callers need: which nodes to ask.
type ChainOwner struct {
	Chain    string     `json:"chain"`
	Revision uint64     `json:"revision"` // last change of any kind
	Owner    NullString `json:"owner"`    // node; null: none
	Token    uint64     `json:"token"`    // of the owner; 0: none
	Vacant   NullString `json:"vacant"`   // why it has no owner; null: it has one, or needs none
	Copies   []string   `json:"copies"`   // nodes with a copy that is live if the node is alive

	// Only a chain of a pool has these. Its owner is a worker, which is not among the nodes. A database
	// has Address too: that of its primary.
	Pool    NullString `json:"pool,omitempty" required:"false"`
	Address NullString `json:"address,omitempty" required:"false"` // of the worker's service
	Zone    NullString `json:"zone,omitempty" required:"false"`
	// Yielding says that the worker was asked to give the chain back. It may close its port soon.
	Yielding bool `json:"yielding,omitempty" required:"false"`
	// Failing says that the chain has no owner, and that workers have given it up again and again.
	Failing bool `json:"failing,omitempty" required:"false"`

	// Members has the address of each member of a database, by node. It replaces that of the node.
	Members map[string]string `json:"members,omitempty" required:"false"`
}

// BatchPut is the body of POST /v1/chains:batch.
type BatchPut struct {
	Chains []BatchItem `json:"chains" required:"false"`
	Reason NullString  `json:"reason" required:"false"`
}

// BatchItem is one chain of a batch.
type BatchItem struct {
	ID   string     `json:"id"`
	Spec Spec       `json:"spec" required:"false"`
	From NullString `json:"from" required:"false"` // as in [ChainPut]
}

// BatchResults has one result for each item of a batch, in the same order.
type BatchResults struct {
	Results []BatchResult `json:"results"`
}

// BatchResult is the result of one item; code is null if it succeeded.
type BatchResult struct {
	ID     string     `json:"id"`
	Code   NullString `json:"code"`
	Detail NullString `json:"detail"` // set if the item or the copies of its chain are at fault
	// Warning has the warnings of a [Chain], one a line. Only the first 1000 items with warnings get them.
	Warning string `json:"warning,omitempty" required:"false"`
}

// MoveRequest is the body of POST /v1/chains/{id}/move. By default, the scheduler moves the
// copy with the lowest score to the best node.
type MoveRequest struct {
	From   NullString `json:"from" required:"false"`
	To     NullString `json:"to" required:"false"`
	Reason NullString `json:"reason" required:"false"`
}

// PinRequest is the body of POST /v1/chains/{id}/pin.
type PinRequest struct {
	For    *Duration  `json:"for"`
	Reason NullString `json:"reason" required:"false"`
}

// MoveList is the answer to GET /v1/moves.
type MoveList struct {
	Moves []Move     `json:"moves"`
	Next  NullString `json:"next"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// ContentPut is the answer to PUT /v1/chains/{id}/content.
type ContentPut struct {
	Version uint64   `json:"version"`
	SHA256  string   `json:"sha256"`
	Size    int64    `json:"size"`
	Holders []string `json:"holders"` // nodes that have it on disk
}

// ContentCommit is the body of POST /v1/chains/{id}/content/commit, which makes stored
// bytes the chain's current content. Only nodes send it.
type ContentCommit struct {
	Base    uint64       `json:"base_version"` // version to replace; 0: none
	SHA256  string       `json:"sha256"`
	Size    int64        `json:"size"`
	Holders []StoredCopy `json:"holders"`
	Lineage string       `json:"lineage,omitempty" required:"false"` // expected lineage; "": any
	Token   uint64       `json:"token,omitempty" required:"false"`   // of the chain's owner; 0: it has none
	Keep    bool         `json:"keep,omitempty" required:"false"`    // keep the replaced content for delete_grace
}

// StoredCopy is a holder that has stored the bytes for an assignment.
type StoredCopy struct {
	Node        string `json:"node"`
	Incarnation uint64 `json:"incarnation"`
	Epoch       uint64 `json:"epoch"`
}
