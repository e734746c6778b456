package relief

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Hold is a reason why load balance brings no chain to a node (docs/internals/rules.md#s36).
type Hold uint8

// The holds, in the order in which [Refill.Hold] checks them.
const (
	NotHeld   Hold = iota
	Resting        // the node has given up chains, see [RestsUntil]
	NearFloor      // see [Warm]
	JustTaken      // see [Keeps]
)

// refillSpan is for how long after its last round a node counts as being refilled.
const refillSpan = 3 * time.Hour

// Refill is a move of a copy or an ownership that load balance would like to make.
type Refill struct {
	From, To           *placement.Node
	FromScore, ToScore placement.Score // of users; NoScore = none
	Floor, Gap         placement.Score
}

// Hold returns why the scores of users forbid the move, and until when at most. That is Never if only another
// score ends the hold.
func (r Refill) Hold(v *placement.View) (Hold, placement.Time) {
	rest := RestsUntil(v, r.To)
	switch {
	case Recovers(v, r.To) && v.Now < rest:
		return Resting, rest
	case !Paced(v) || r.ToScore == placement.NoScore:
		return NotHeld, placement.Never
	case Warm(v, r.ToScore, r.FromScore, r.Floor, r.Gap):
		return NearFloor, placement.Never
	case r.ToScore < r.FromScore && Keeps(v, r.From):
		return JustTaken, r.From.Intake.At.Add(Rest)
	}
	return NotHeld, placement.Never
}

// gaveMany reports whether a node has given up over a fifth of its chains, in more than one round.
func gaveMany(r placement.Relief) bool { return r.Number > 1 && 5*r.Number*r.Size > r.Base }

// IsRefilling reports whether a user's score has taken many chains from n, and its last round, of giving or of taking,
// is within refillSpan.
func IsRefilling(v *placement.View, n *placement.Node) bool {
	return Recovers(v, n) && gaveMany(n.Relief) && v.Now < max(n.Relief.At, n.Intake.At).Add(refillSpan)
}

// HasCopiesBack reports whether n has at least 90 % of the copies with which its last rounds began. After rounds of
// hand-overs it always has, since those took no copy.
func HasCopiesBack(v *placement.View, n *placement.Node) bool {
	return 10*v.Usage(n.ID).Ready >= 9*n.Relief.Base
}
