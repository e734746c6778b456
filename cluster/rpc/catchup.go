package rpc

import "github.com/holdfast-cluster/holdfast/placement"

// CatchUp is the progress of a follower that is behind the leader.
type CatchUp struct {
	Node     placement.NodeID `json:"node"`
	Instance string           `json:"instance"`
	// Entries is how many committed entries the follower lacks, not counting those in a snapshot that it is receiving.
	Entries       uint64 `json:"entries"`
	Snapshots     int    `json:"snapshots,omitempty"`      // transfers begun since it fell behind
	SnapshotBytes int64  `json:"snapshot_bytes,omitempty"` // 0 = no snapshot is on its way
	SnapshotDone  int64  `json:"snapshot_done,omitempty"`  // bytes of the snapshot transferred so far
	SendRate      int64  `json:"send_rate,omitempty"`      // bytes per second that it gets; 0 = unknown
	WriteRate     int64  `json:"write_rate,omitempty"`     // bytes per second of new entries
	LogDropped    bool   `json:"log_dropped,omitempty"`    // the leader has compacted entries that it needs
	NoSnapshot    bool   `json:"no_snapshot,omitempty"`    // it needs a snapshot that the leader cannot read
}

// TooSlow reports whether the follower cannot catch up while things stay as they are.
func (c CatchUp) TooSlow() bool {
	return c.WriteRate > 0 && c.WriteRate >= c.SendRate
}
