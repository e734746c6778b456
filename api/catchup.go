package api

// CatchUp is the progress of a node whose log is behind the leader's.
type CatchUp struct {
	Node string `json:"node"`
	// EntriesBehind is how many committed entries it lacks, beside those in the snapshot that it gets.
	EntriesBehind uint64 `json:"entries_behind"`
	Snapshots     int    `json:"snapshots"`      // transfers that this leader has begun since the node fell behind
	SnapshotBytes int64  `json:"snapshot_bytes"` // size of the snapshot that it gets; 0: none
	ReceivedBytes int64  `json:"received_bytes"` // of that snapshot

	SendBytesPerSecond  int64 `json:"send_bytes_per_second"`  // what it gets; 0: not measured yet
	WriteBytesPerSecond int64 `json:"write_bytes_per_second"` // growth of the log in the same time
	TooSlow             bool  `json:"too_slow"`               // it never catches up at these rates
	// LogDropped reports whether the entries that it needs have exceeded what the leader keeps, so that it
	// will need another snapshot.
	LogDropped bool `json:"log_dropped"`
	// NoSnapshot reports whether it needs a snapshot that the leader cannot read, and has not replaced yet.
	NoSnapshot bool `json:"no_snapshot,omitempty"`
}
