package api

// Churn counts the completed moves of copies from one node to another: by the rebalancer, drains,
// constraints and operators. Repairs and hand-overs are not among them.
type Churn struct {
	Moves int   `json:"moves"`
	Bytes int64 `json:"bytes"` // the size of their copies
}
