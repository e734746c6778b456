package api

// Balance says what the rebalancer leaves alone for now, and why. That is no fault. It is counted on demand by the
// answering node, with its own scorer.
type Balance struct {
	// BelowFloor is how many copies score below the floor of their chain. In a pool with the placement scorer, a
	// chain on its worker counts as a copy.
	BelowFloor int `json:"below_floor"`
	// WaitFor counts these copies by what they wait for; see [LowCopy].
	WaitFor map[string]int `json:"wait_for,omitempty" required:"false"`
	// Lowest is the one with the lowest score.
	Lowest *LowCopy `json:"lowest,omitempty"`
	// InCooldown is how many chains are in their cooldown, whatever their scores.
	InCooldown int `json:"in_cooldown"`
	// CountedAt is when the count began. In a large cluster, or with a slow scorer, a request gets the last count,
	// and starts the next.
	CountedAt ClusterTime `json:"counted_at"`
	// Unknown is set if the copies could not be counted, and says why.
	Unknown string `json:"unknown,omitempty" required:"false"`
}

// LowCopy is a copy that scores below the floor.
type LowCopy struct {
	Chain string  `json:"chain"`
	Node  string  `json:"node"` // or a worker, as POOL:SESSION
	Score float64 `json:"score"`
	Floor float64 `json:"floor"` // of its chain
	// WaitsFor is what keeps it there: cooldown, gap, ban, budget, evict-after, evict-share, open-move, pinned,
	// freeze, scorer, desired, lasting or unreplicated. Later versions may add some.
	WaitsFor string `json:"waits_for"`
}
