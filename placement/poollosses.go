package placement

// Losses is the leader's record of the workers of a pool that have lost their leases
// (docs/internals/rules.md#w22). It is used only for findings, never to move a chain. It is immutable.
type Losses struct {
	Lapsing int     // workers that run, but keep losing their leases
	Lapses  []Lapse // details of some workers that keep losing their leases, the most recent first

	Missing      int      // workers that have neither returned after an outage, nor been replaced
	MissingNames []string // names of some workers that have not returned, even if others replaced them
	MissingSince Time     // when the last session of a missing worker expired
}

// Lapse counts how often a worker has lost its lease while its process was still running.
type Lapse struct {
	Session Incarnation // the worker's latest session, which may have ended
	Name    string
	Count   int
	Last    Time
}
