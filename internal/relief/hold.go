package relief

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Hold is a reason why load balance brings no chain to a node (docs/internals/rules.md#s36).
type Hold uint8

// The holds, in the order in which [Refill.Hold] checks them.
const (
	NotHeld    Hold = iota
	Resting         // the node has given up chains, see [RestsUntil]
	NearFloor       // see [Warm]
	JustTaken       // see [Keeps]
	EvenEnough      // scores have made the numbers of chains uneven, and they know the load better than a count
)

// Memory is for how long load balance leaves the numbers of chains as uneven as a round has made them.
const Memory = 3 * time.Hour

// Refill is a move of a copy or an ownership that load balance would like to make.
type Refill struct {
	From, To           *placement.Node
	FromScore, ToScore placement.Score // of users; NoScore = none
	Floor, Gap         placement.Score
	Fill               float64 // the load of To, as a share of the mean
}

// Hold returns why the scores of users forbid the move, and until when at most. That is Never if only another
// score ends the hold.
func (r Refill) Hold(v *placement.View) (Hold, placement.Time) {
	rest := RestsUntil(v, r.To)
	switch {
	case Recovers(v, r.To) && v.Now < rest:
		return Resting, rest
	case !Paced(v) || r.ToScore == placement.NoScore || r.ToScore == r.FromScore:
		return NotHeld, placement.Never
	case Warm(v, r.ToScore, r.FromScore, r.Floor, r.Gap):
		return NearFloor, placement.Never
	case r.ToScore < r.FromScore && Keeps(v, r.From):
		return JustTaken, r.From.Intake.At.Add(Rest)
	case v.Now < r.unevenUntil(v):
		return EvenEnough, r.unevenUntil(v)
	}
	return NotHeld, placement.Never
}

// unevenUntil returns until when the move would undo a round, or Never. If n1 was cured by giving two chains to n2,
// then its chains are heavier, and equal numbers would make it low again. But a node that had to give up over a fifth
// of its chains had another trouble, and is refilled fully. So is one whose score shows that it has room to spare. And
// measured loads know more than a count.
//
// That n2 has taken chains only keeps it from passing them to a node with a lower score. Otherwise noise in the scores
// would decide how the chains of a broken node are spread.
func (r Refill) unevenUntil(v *placement.View) placement.Time {
	given, recovers := r.To.Relief, Recovers(v, r.To)
	isBetter := r.ToScore > r.FromScore && r.ToScore >= min(r.Floor, r.FromScore)+r.Gap
	hasRoom := recovers && (isBetter || r.ToScore >= min(r.Floor+2*r.Gap, placement.ScoreOne))
	switch {
	case v.Loads.Chains != nil || (recovers && gaveMany(given)) || hasRoom:
	case recovers && r.Fill >= 0.8: // the round explains no larger lack, as after a restart
		return given.At.Add(Memory)
	case r.From.Intake.At > r.From.OperatorChangedAt && r.Fill >= 0.9 && r.ToScore < r.FromScore:
		return r.From.Intake.At.Add(Memory)
	}
	return placement.Never
}

// gaveMany reports whether a node has given up over a fifth of its chains, in more than one round.
func gaveMany(r placement.Relief) bool { return r.Number > 1 && 5*r.Number*r.Size > r.Base }

// IsRefilling reports whether a user's score has taken many chains from n, and its last round, of giving or of taking,
// is within [Memory].
func IsRefilling(v *placement.View, n *placement.Node) bool {
	return Recovers(v, n) && gaveMany(n.Relief) && v.Now < max(n.Relief.At, n.Intake.At).Add(Memory)
}

// HasCopiesBack reports whether n has at least 90 % of the copies with which its last rounds began. After rounds of
// hand-overs it always has, since those took no copy.
func HasCopiesBack(v *placement.View, n *placement.Node) bool {
	return 10*v.Usage(n.ID).Ready >= 9*n.Relief.Base
}
