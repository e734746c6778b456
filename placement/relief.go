package placement

// Relief is the last round in which a node gave up chains, because it was overloaded or a user's score was low. It
// also describes the last round in which a node took such chains. The zero value is none.
type Relief struct {
	At    Time // when a move of the round last opened or completed
	Size  int  // how many chains may move in the round
	Given int  // how many have

	// These are set only if a user's score has called for the round, from level 14 on.
	Number   int    // of the round, from 1 on, among those that have closely followed each other
	Open     int    // its moves of copies that have not completed; they may have been cancelled
	Base     int    // the number of chains of which Size is the share
	ScoredBy string // as in [Decision]
}

// Arrival is a copy that came to a node in order to relieve another one.
type Arrival struct {
	Chain ChainID
	From  NodeID
	At    Time
}
