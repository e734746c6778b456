package relief

import (
	"math"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/scoretable"
	"github.com/holdfast-cluster/holdfast/placement"
)

// One of these begins [placement.Decision.ScoredBy], and a name follows.
const (
	BySource = "source "
	ByScorer = "scorer "
)

// ownersRounds is for how many rounds hand-overs are the share of the chains that a node owns, which cause most of
// its load. A node that is still low then has another trouble. It goes on with the share of all its chains, so that
// its copies do not wait for long.
const ownersRounds = 5

// Paced reports whether users' scores take chains from a node in rounds.
func Paced(v *placement.View) bool {
	return v.FeatureLevel >= feature.Paced && v.Config.EvictShare > 0 && v.Config.EvictShare < 1
}

// Chains returns how many chains a node or a worker has or, with owners, how many it owns. Copies that it drops still
// count, so that the moves of one plan do not shrink the round that the planner has counted on.
func Chains(v *placement.View, node placement.NodeID, owners bool) int {
	if w := v.WorkerAt(node); w != nil {
		return v.ChainsOf(w)
	}
	if owners {
		return v.OwnedOn(node).Len()
	}
	u := v.Usage(node)
	return u.Ready + u.Dropping
}

// Give returns the round of n after a user's score has taken one more chain from it: an ownership if owners is true,
// and else a copy. ok is false if the node must first wait for the effect of its last round.
func Give(v *placement.View, n *placement.Node, owners bool) (next placement.Relief, ok bool) {
	moving := v.Usage(n.ID).MovesOut > 0
	next = nextShare(v, n.Relief, Chains(v, n.ID, owners), moving)
	if owners && next.Number > ownersRounds {
		next = nextShare(v, n.Relief, Chains(v, n.ID, false), moving)
	}
	return next, next.Given <= next.Size
}

// Take is [Give] for the node that gets the chain. Its round is at least the share of base, the chains of the giver,
// or else an empty node would be of little help.
func Take(v *placement.View, n *placement.Node, owners bool, base int) (next placement.Relief, ok bool) {
	next = nextShare(v, n.Intake, max(Chains(v, n.ID, owners), base), v.Usage(n.ID).MovesIn > 0)
	return next, next.Given <= next.Size
}

// nextShare counts one more chain in a round of evict_share. While the trouble lasts, the rounds keep their size.
// Shrinking rounds would never empty a bad node. Doubling ones, as in [Next], would overshoot, because a score may
// show the effect of a move only several rounds later.
func nextShare(v *placement.View, last placement.Relief, chains int, moving bool) placement.Relief {
	next := placement.Relief{At: v.Now, Base: chains, Given: 1, Number: 1}
	switch {
	case (moving && last.Open > 0) || v.Now < WaitsUntil(last):
		next.Open = last.Open
		next.Given += last.Given
		next.Number = max(last.Number, 1)
		next.Base = max(chains, last.Base)
	case v.Now < last.At.Add(reliefSpan):
		next.Number += last.Number
		next.Base = max(chains, last.Base)
	}
	next.Size = max(int(math.Round(v.Config.EvictShare*float64(next.Base))), 1)
	return next
}

// Recovers reports whether a user's score has taken chains from n in rounds. After its rest, load balance then
// refills it in rounds too, because a good score does not say how many chains the node can take.
func Recovers(v *placement.View, n *placement.Node) bool {
	return n.Relief.ScoredBy != "" && RestsUntil(v, n) != placement.Never
}

// Warm reports whether load balance must not bring a chain to a node with that user's score: it is not above the
// floor of the chain by the gap, and it is lower than the score where the chain is.
func Warm(v *placement.View, score, from, floor, gap placement.Score) bool {
	return Paced(v) && score != placement.NoScore && score < min(floor+gap, from)
}

// Keeps reports whether load balance must not take chains from n to a node with a lower score. That is so after n has
// taken the chains of a low node: it was the fittest, and now has more chains than the others for a good reason.
func Keeps(v *placement.View, n *placement.Node) bool {
	return Paced(v) && n.Intake.At > n.OperatorChangedAt && v.Now < n.Intake.At.Add(Rest)
}

// withdrawn reports whether a user's score has called for a round, and an operator has since cleared its table, or
// has turned rounds off.
func withdrawn(v *placement.View, scoredBy string) bool {
	source, pushed := strings.CutPrefix(scoredBy, BySource)
	_, exists := scoretable.Find(v.Scores, source)
	return scoredBy != "" && (!Paced(v) || (pushed && !exists))
}

// Lost returns the lost rows of a source whose table old is replaced by rows. old may be nil. A missing figure is no
// good news, so a node that had a low score rests.
func Lost(v *placement.View, old *placement.ScoreTable, rows []placement.ScoreRow) (lost []placement.LostRow) {
	if old == nil || v.FeatureLevel < feature.Paced {
		return nil
	}
	keep := func(r placement.LostRow) {
		_, found := slices.BinarySearchFunc(rows, r.ScoreRow, scoretable.Compare)
		if !found && v.Now < r.Until && len(lost) < limits.ScoreRows {
			lost = append(lost, r)
		}
	}
	floor, _ := placement.ScoreOf(v.Config.ScoreFloor)
	for _, r := range old.Rows {
		if r.Score < floor && v.Now < old.Expires {
			keep(placement.LostRow{ScoreRow: r, Until: v.Now.Add(Rest)})
		}
	}
	for _, r := range old.Lost {
		keep(r)
	}
	slices.SortFunc(lost, func(a, b placement.LostRow) int { return scoretable.Compare(a.ScoreRow, b.ScoreRow) })
	return lost
}
