package api

import "time"

// Version is a content of a chain, other than the current one, that nodes have on disk.
type Version struct {
	// State is deleted, replaced, uncommitted or left-behind for a version that is kept for delete_grace;
	// found for one that a recovery has found, and that stays until an operator decides; older for one that
	// its node deletes as soon as the chain has enough copies; foreign for one of another cluster. A replaced
	// version does not expire if a recovery has gone on with an upload that may have failed.
	State  string     `json:"state"`
	SHA256 NullString `json:"sha256"` // null: only the spec of a deleted chain is kept
	Size   int64      `json:"size"`
	// Order is larger for later versions of a chain; 0: unknown. Two uploads that were meant to follow
	// the same version have the same order.
	Order   uint64      `json:"order"`
	Nodes   []string    `json:"nodes"` // none: its copies gave way to other data
	Since   *time.Time  `json:"since"`
	Expires ClusterTime `json:"expires"`
	Actor   NullString  `json:"actor"`
	Reason  NullString  `json:"reason"`
	// Data is the id under which adapters keep a version of a database. Its sha256 is only a name,
	// and its size is not known.
	Data string `json:"data,omitempty" required:"false"`
}

// VersionList is the answer of GET /v1/chains/{id}/versions.
type VersionList struct {
	Chain   string   `json:"chain"`
	Exists  bool     `json:"exists"`
	Content *Content `json:"content"` // the current one
	// Lost says that the last copy of the current content was given up. The chain is unavailable until
	// the nodes of Awaited have listed their copies or, if there are none, until a version is chosen.
	Lost        bool        `json:"lost"`
	Awaited     []string    `json:"awaited"`
	Versions    []Version   `json:"versions"` // the probably newest first
	ClusterTime ClusterTime `json:"cluster_time"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// DeletedChain is a chain whose deletion can be undone.
type DeletedChain struct {
	ID      string  `json:"id"`
	Version Version `json:"version"`
}

// DeletedList is the answer of GET /v1/deleted.
type DeletedList struct {
	Chains      []DeletedChain `json:"chains"`
	Next        NullString     `json:"next"`
	ClusterTime ClusterTime    `json:"cluster_time"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// Revert is the body of POST /v1/chains/{id}/revert.
type Revert struct {
	To     string     `json:"to"` // the SHA-256 of a version, or at least its first 6 digits
	Reason NullString `json:"reason" required:"false"`
}

// Recovery names the chains whose versions need attention after a recovery.
type Recovery struct {
	Lost     int      `json:"lost"`     // chains that have lost their content, and have taken no other version yet
	Found    int      `json:"found"`    // other chains with versions that may be newer than what they serve
	Examples []string `json:"examples"` // up to three of them, lost ones first
}
