package placement

import (
	"cmp"
	"errors"
)

// LossesMax is how many workers each list of [Losses] has at most.
const LossesMax = 32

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

// Check returns an error if l exceeds a limit.
func (l *Losses) Check() error {
	if l.Lapsing < len(l.Lapses) || l.Missing < 0 || max(len(l.Lapses), len(l.MissingNames)) > LossesMax {
		return errors.New("losses: a count is too low, or a list too long")
	}
	var err error
	for _, lapse := range l.Lapses {
		err = cmp.Or(err, CheckText("name", lapse.Name))
	}
	for _, name := range l.MissingNames {
		err = cmp.Or(err, CheckText("name", name))
	}
	return err
}
