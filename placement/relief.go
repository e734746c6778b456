package placement

// Relief is the last round in which an overloaded node gave up copies. The zero value is none.
type Relief struct {
	At    Time // when a move of the round last opened or completed
	Size  int  // how many copies may leave in the round
	Given int  // how many have
}

// Arrival is a copy that came to a node in order to relieve another one.
type Arrival struct {
	Chain ChainID
	From  NodeID
	At    Time
}
