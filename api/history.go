package api

import "time"

// ActRecord is one change that a person or a program made with the API.
type ActRecord struct {
	Revision    uint64         `json:"revision"`
	Actor       string         `json:"actor"`
	Reason      string         `json:"reason"`
	Act         string         `json:"act"`    // such as set-weight
	Target      NullString     `json:"target"` // chain or node; null: the cluster
	Before      map[string]any `json:"before"` // only the changed fields, as in other answers
	After       map[string]any `json:"after"`
	ClusterTime ClusterTime    `json:"cluster_time"`
	WallTime    time.Time      `json:"wall_time"`
}

// ActList is the answer to GET /v1/audit, newest first.
type ActList struct {
	Acts []ActRecord `json:"acts"`
	Next NullString  `json:"next"`
	Gaps []Gap       `json:"gaps"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// Gap is a period of which the answering node does not have the whole history, so that
// something may be missing from the list.
type Gap struct {
	After *time.Time `json:"after"` // null: since the beginning
	Until time.Time  `json:"until"`
}
