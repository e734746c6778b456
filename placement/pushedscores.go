package placement

// ScoreTable has the scores that one source has pushed (docs/concepts/scorers.md#push-scores). It is immutable.
type ScoreTable struct {
	Source string
	// Rows is sorted by Chain, then Node, then Zone. No two rows are equal in all three.
	Rows []ScoreRow
	// Put is when the source last pushed the table, even if the rows did not change. Expires is when the
	// scores stop counting.
	Put, Expires Time

	// The following fields are set from feature level 14 on.
	Actor string    // the client that last changed the rows
	Lost  []LostRow // sorted like Rows
}

// LostRow is a row that scored below the floor, and is missing from the source's latest table. It still
// keeps chains from moving to its node until it expires.
type LostRow struct {
	ScoreRow
	Until Time
}

// ScoreRow says how good a node, or each node of a zone, is for some chains.
type ScoreRow struct {
	Chain string // the id of a chain, "*" for all chains, or a label of chains as key=value
	Node  NodeID // a node or the name of a worker; "" if the row is for a zone
	Zone  string // "" if the row is for a node
	Score Score
}
