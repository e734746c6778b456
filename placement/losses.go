package placement

// Losses is what the leader has seen of the lost leases of a pool (docs/internals/rules.md#w22). It serves only
// the findings, and moves no chain. It is immutable.
type Losses struct {
	Lapsing int     // workers that run, but keep losing their leases
	Lapses  []Lapse // some of them, the most recent first

	Missing      int      // workers that have neither returned after an outage, nor been replaced
	MissingNames []string // some names that have not returned; a worker with another name may have replaced one
	MissingSince Time     // when the last of their sessions expired
}

// Lapse counts how often a worker has lost its lease although it ran.
type Lapse struct {
	Session Incarnation // its last one, which may have ended
	Name    string
	Count   int
	Last    Time
}
