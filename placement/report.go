package placement

// Report is a node's report about its copies. Reports are idempotent: a node repeats one
// until it is acknowledged. Nodes send it as JSON with these field names.
type Report struct {
	Node        NodeID
	Lineage     string
	Incarnation Incarnation
	Inventory   bool // Items is the complete list of the node's copies
	NoSpace     bool // free disk space is down to the reserve, so the node gets no new copies
	Items       []ReportItem
	// Revision is the revision of the node's view when the node began to list its copies. If a chain has
	// changed since then, its absence from the list is ignored, because the node may have stored the copy in
	// the meantime (docs/internals/rules.md#s3).
	Revision Revision
	// After and Until are set if an inventory is split over several log entries. This part covers the chain
	// ids in the range (After, Until]. In the last part, Until is empty.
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
	ReportKept    ReportPhase = "kept"    // a drop was refused: the remaining copy differs, or no other is live
)

// ReportItem is the report about one copy. It is ignored if its epoch is outdated.
type ReportItem struct {
	Chain      ChainID
	Epoch      Epoch
	Phase      ReportPhase
	SHA256     string // hash of the copy; for ReportLost, hash of the expected content
	SizeBytes  int64
	BytesDone  int64
	BytesTotal int64
	Error      string
	// Foreign marks a copy that this cluster did not make. Epoch 0 means the same.
	Foreign bool
	// Staged marks bytes that a client's PUT has stored, and that may still be committed.
	Staged bool
	// Successor is set for ReportKept. It names the node whose copy should have replaced this one, but has
	// different bytes. "" = no other copy is live.
	Successor NodeID
	// Version is the content version of the copy. For a staged upload, it is the version that the upload was
	// meant to replace. 0 = none, or unknown. Builds below feature level 6 refuse the field.
	Version Revision `json:",omitempty"`
	// Data is the [Replication].ID of a copy without a holder. Data and LeftBehind exist from [KeptDataLevel] on.
	Data string `json:",omitempty"`
	// LeftBehind asks the leader to keep the copy, because it may have writes that the primary chosen by the
	// last [LossyGrant] lacks.
	LeftBehind bool `json:",omitempty"`
	// NoSpace says, for ReportFailed, that the disk had no room. Builds below feature level 12 refuse it.
	NoSpace bool `json:",omitempty"`
	// Origin is the id of the cluster that made a foreign copy, if known. Builds below feature level 13 refuse it.
	Origin string `json:",omitempty"`
}
