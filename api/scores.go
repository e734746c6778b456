package api

import "time"

// Defaults and limits of pushed scores.
const (
	ScoreSourceDefault = "default"
	ScoreTTLDefault    = 10 * time.Minute
	ScoreRowsMax       = 10_000 // of one table
)

// ScoreRow says how good a node, or each node of a zone, is for some chains. It has either Node or Zone.
type ScoreRow struct {
	// Chain is the id of a chain, a label of chains as key=value, or "*". Empty means "*": all chains.
	Chain string  `json:"chain,omitempty" required:"false"`
	Node  string  `json:"node,omitempty" required:"false"` // a node, or the name of a worker
	Zone  string  `json:"zone,omitempty" required:"false"`
	Score float64 `json:"score"` // 0 to 1
}

// ScoresRequest is the body of PUT /v1/scores/{source}. It replaces the table of the source. A bad row is
// refused with a field such as "rows[3].score", which counts from 0.
type ScoresRequest struct {
	// Rows may be in any order. A table without rows is no opinion, and is accepted with a warning.
	Rows []ScoreRow `json:"rows"`
	TTL  *Duration  `json:"ttl" required:"false"` // how long the table counts, 1s to 365d; null: 10m
}

// ScoresPut is the answer to PUT /v1/scores/{source}.
type ScoresPut struct {
	Revision  uint64   `json:"revision"` // revision after the write
	Source    string   `json:"source"`
	Rows      int      `json:"rows"`      // without repeated ones
	Unchanged bool     `json:"unchanged"` // the source had these rows already, so the table was only renewed
	TTL       Duration `json:"ttl"`
	// Warnings names the rows that have no effect now, such as those of unknown nodes.
	Warnings []string `json:"warnings"`
}

// ScoreTables is the answer to GET /v1/scores.
type ScoreTables struct {
	Now    ClusterTime  `json:"now"`
	Tables []ScoreTable `json:"tables"` // sorted by source
}

// ScoreTable has the scores that one source has pushed.
type ScoreTable struct {
	Source  string      `json:"source"`
	Put     ClusterTime `json:"put"` // when the source last pushed it, changed or not
	Expires ClusterTime `json:"expires"`
	Expired bool        `json:"expired"` // it is no opinion, and stays until it is replaced or cleared
	Rows    []ScoreRow  `json:"rows"`    // sorted by chain, node and zone
	// Warnings names the rows that have no effect now, as in [ScoresPut].
	Warnings []string `json:"warnings"`
}
