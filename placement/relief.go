package placement

// Relief describes the last batch of chains that left a node because the node was overloaded, or a user's
// score for it was low. [Node].Intake uses the same type for the last batch that a node received. The zero
// value means no batch.
//
// Chains leave in batches because load figures lag. Otherwise, all chains would leave a busy node before its
// load average had begun to fall. The rules call a batch a round (docs/internals/rules.md#s36).
type Relief struct {
	At    Time // when a move of the batch last opened or completed
	Size  int  // how many chains may move in the batch
	Given int  // how many chains have been counted against Size

	// The following fields are set only if a user's score caused the batch, from feature level 14 on.
	Number   int    // position of the batch in a series of consecutive batches, from 1
	Open     int    // the batch's moves of copies that have not completed; they may have been cancelled
	Base     int    // the number of chains from which Size was computed; see Config.EvictShare
	ScoredBy string // as in [Decision]
}

// Arrival is a copy that came to a node in order to relieve another one.
type Arrival struct {
	Chain ChainID
	From  NodeID
	At    Time
}
