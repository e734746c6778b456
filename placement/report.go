package placement

// Report is a node's report about its copies. Reports are idempotent: a node repeats one
// until it is acknowledged. Nodes send it as JSON with these field names.
type Report struct {
	Node        NodeID
	Lineage     string
	Incarnation Incarnation
	Inventory   bool // Items is the complete list of the node's copies
	NoSpace     bool // the disk reserve is reached, so the node gets no copies
	Items       []ReportItem
	// Revision is that of the node's view when it started to list its copies. A missing
	// copy is ignored if its chain has changed since: newer bytes may have been stored
	// meanwhile (docs/internals/rules.md#s3).
	Revision Revision
	// After and Until are set if an inventory does not fit one log entry. This part then
	// covers the chains after After up to and including Until. The last part has no Until
	// and completes the inventory.
	After ChainID
	Until ChainID
}

// Covers reports whether this part of an inventory covers a chain.
func (r *Report) Covers(id ChainID) bool {
	return id > r.After && (r.Until == "" || id <= r.Until)
}

// ReportPhase is the state of a copy as its node reports it.
type ReportPhase string

// Phases in reports. In an inventory every copy is ReportReady.
const (
	ReportPulling ReportPhase = "pulling" // progress
	ReportReady   ReportPhase = "ready"   // the copy is complete and verified
	ReportFailed  ReportPhase = "failed"  // the pull failed several times
	ReportDropped ReportPhase = "dropped" // the copy was dropped as ordered
	ReportLost    ReportPhase = "lost"    // a ready copy is missing without an order to drop it
	ReportKept    ReportPhase = "kept"    // a copy was not dropped: its successor has other bytes, or there is none
)

// ReportItem is the report about one copy. It is ignored if its epoch is outdated.
type ReportItem struct {
	Chain      ChainID
	Epoch      Epoch
	Phase      ReportPhase
	SHA256     string // of the copy; for ReportLost, of the expected content
	SizeBytes  int64
	BytesDone  int64
	BytesTotal int64
	Error      string
	// Foreign marks a copy that this cluster did not make. Epoch 0 means the same.
	Foreign bool
	// Staged marks bytes that a client's PUT has stored, and that may still be committed.
	Staged bool
	// Successor is, for ReportKept, the node whose copy has other bytes. "" = no other copy
	// is live.
	Successor NodeID
	// Version is the content version of the copy or, if it is Staged, the one that it was meant to
	// follow. 0 = none, or unknown. Builds below feature level 6 refuse the field.
	Version Revision `json:",omitempty"`
	// Data is the [Replication].ID of a copy without a holder. Data and LeftBehind exist from [KeptDataLevel] on.
	Data string `json:",omitempty"`
	// LeftBehind asks that the copy be kept, because the last [LossyGrant] may lack its writes.
	LeftBehind bool `json:",omitempty"`
	// NoSpace says, for ReportFailed, that the disk had no room. Builds below feature level 12 refuse it.
	NoSpace bool `json:",omitempty"`
	// Origin is the id of the cluster that made a foreign copy, if known. Builds below feature level 13 refuse it.
	Origin string `json:",omitempty"`
}
