package api

// Replicas is what the comparisons of the servers' states have found. The leader compares them
// about twice a minute, and less often if they are large.
type Replicas struct {
	Index    uint64   `json:"index"`    // of the last comparison
	Compared int      `json:"compared"` // servers that took part in it
	Differ   []string `json:"differ"`   // nodes whose state differs from that of a majority
	// Undecided has groups of nodes. Those of a group agree, the groups differ, and none is a
	// majority.
	Undecided [][]string `json:"undecided"`
	Advice    NullString `json:"advice"` // what to do; null: no states differ
}
