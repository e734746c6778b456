// Package relief has the rules by which a node gives up its chains if its run queue or memory is too high, or a
// user's score is too low. It does so in rounds, because gauges and scores show the effect of a move only later
// (docs/internals/rules.md#s36). The scheduler and the state machine share the rules. [Readings] rates the health
// of a node, for the scorer and the leader. [VolumeLimit] says when the volume of an adapter is full, for the scorer
// and the status. The package is pure.
//
// # Rounds for a user's score
//
// With evict_share below 1, a round is that share of the node's chains. It does not shrink or double while the node
// stays low. A round of hand-overs is the share of the chains that the node owns. After five rounds, it is that of
// all its chains.
//
//   - Under pushed scores, half of the ownerships that began in the last ten minutes are handed over first. Below a
//     score of 0.1, all of those go last instead. Otherwise, the chains with the fittest other holder go first. In
//     that order, a node counts as less fit for ten minutes after it has taken chains.
//   - A chain goes to the fittest node. That node has rounds, too: it takes its own share or that of the giver,
//     whichever is larger.
//   - After its rest, a node is refilled in such rounds. Clearing the table ends the rest.
//   - Load balance brings a chain to a node with a lower score only if that is above the floor by the gap, and not
//     for 30 minutes after the chain's node has taken chains in a round.
//     That does not hold back a node that has no pushed score, and has not lately lost one.
package relief

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	reliefShare = 10               // the first round is a tenth of the copies
	reliefWait  = 2 * time.Minute  // between rounds; the load average of Linux has a lag of one minute
	reliefSpan  = 10 * time.Minute // events that are closer than this belong to the same trouble
)

// Rest is the time after its last round until load balance may refill a node.
const Rest = 30 * time.Minute

// WaitsUntil returns when the node's gauges will show the effect of the round.
func WaitsUntil(r placement.Relief) placement.Time { return r.At.Add(reliefWait) }

// Next returns the round of a node after one more copy has left it. last is its round so far. ok is
// false if the node must first wait for the effect of that round. A node that is still overloaded then gives
// up twice as many.
func Next(v *placement.View, node placement.NodeID, last placement.Relief) (next placement.Relief, ok bool) {
	u := v.Usage(node)
	if last.At != placement.Never && (v.Now < WaitsUntil(last) || u.MovesOut > 0) {
		return placement.Relief{At: v.Now, Size: last.Size, Given: last.Given + 1}, last.Given < last.Size
	}
	size := max(u.Ready/reliefShare, 1)
	if v.Now < last.At.Add(reliefSpan) {
		size = max(size, 2*last.Given)
	}
	return placement.Relief{At: v.Now, Size: size, Given: 1}, true
}

// RestsUntil returns when load balance may move copies to a node that has been relieved, or Never if
// nothing forbids that. A change of the node's weight or eligibility ends its rest.
func RestsUntil(v *placement.View, n *placement.Node) placement.Time {
	if n.OperatorChangedAt > n.Relief.At || withdrawn(v, n.Relief.ScoredBy) {
		return placement.Never
	}
	until := n.Relief.At.Add(Rest)
	if n.Relief.ScoredBy != "" && n.Intake.Given >= n.Intake.Size {
		until = max(until, WaitsUntil(n.Intake)) // see [Recovers]
	}
	return until
}

// Suspects returns the chains that seem to have brought an overload to n: each one's leaving cured another
// node, and n became overloaded when it arrived.
func Suspects(v *placement.View, n *placement.Node) []placement.Arrival {
	overload := n.Condition(placement.ConditionOverloaded)
	if overload == nil {
		return nil
	}
	var list []placement.Arrival
	for _, a := range n.Arrivals {
		if Near(a, overload.Since) && v.Holds(n.ID, a.Chain) {
			list = append(list, a)
		}
	}
	return list
}

// Staying returns the chains that do not move for a node's health: the suspects of n, and those that have
// arrived there so lately that they may become suspects.
func Staying(v *placement.View, n *placement.Node) []placement.Arrival {
	list := Suspects(v, n)
	for _, a := range n.Arrivals {
		if v.Now < StaysUntil(a) && v.Holds(n.ID, a.Chain) {
			list = append(list, a)
		}
	}
	return list
}

// StaysUntil returns until when an overload of the chain's new node may be due to it.
func StaysUntil(a placement.Arrival) placement.Time { return a.At.Add(reliefSpan) }

// Near reports whether the arrival is close enough to t to belong to the same trouble.
func Near(a placement.Arrival, t placement.Time) bool { return a.At.Sub(t).Abs() < reliefSpan }
