package placement

// Relief describes a node's last eviction round: a batch of chains that left because the node was
// overloaded, or a user's score for it was low. [Node].Intake uses the same type for the last round of
// chains that a node received. The zero value means that there was no round.
//
// Chains leave in rounds because load figures lag. Otherwise, all chains would leave a busy node before its
// load average had begun to fall (docs/internals/rules.md#s36).
type Relief struct {
	At    Time // when a move of the round last opened or completed
	Size  int  // how many chains may move in the round
	Given int  // how many chains the round has counted so far

	// The following fields are set only if a user's score caused the round, from feature level 14 on.
	Number   int    // counts consecutive rounds, starting at 1
	Open     int    // how many of the round's moves have not completed, including cancelled ones
	Base     int    // the number of chains from which Size was computed; see Config.EvictShare
	ScoredBy string // the origin of the low score; see [Decision].ScoredBy
}

// Arrival records a copy that moved to a node because its former node was overloaded.
type Arrival struct {
	Chain ChainID
	From  NodeID
	At    Time
}
