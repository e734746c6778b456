package placement

import "time"

// A node whose run queue or memory is too high gives up its copies in rounds, because its gauges show the
// effect of a move only later (docs/internals/rules.md#s36).
const (
	reliefShare = 10               // the first round is a tenth of the copies
	reliefWait  = 2 * time.Minute  // between rounds; the load average of Linux has a lag of one minute
	reliefSpan  = 10 * time.Minute // events that are closer than this belong to the same trouble
	reliefRest  = 30 * time.Minute // after the last round, until load balance may refill the node
)

// Relief is the last round in which an overloaded node gave up copies. The zero value is none.
type Relief struct {
	At    Time // when a move of the round last opened or completed
	Size  int  // how many copies may leave in the round
	Given int  // how many have
}

// WaitsUntil returns when the node's gauges will show the effect of the round.
func (r Relief) WaitsUntil() Time { return r.At.Add(reliefWait) }

// Arrival is a copy that came to a node in order to relieve another one.
type Arrival struct {
	Chain ChainID
	From  NodeID
	At    Time
}

// NextRelief returns the round of a node after one more copy has left it. last is its round so far. ok is
// false if the node must first wait for the effect of that round. A node that is still overloaded then gives
// up twice as many.
func (v *View) NextRelief(node NodeID, last Relief) (next Relief, ok bool) {
	u := v.Usage(node)
	if last.At != Never && (v.Now < last.WaitsUntil() || u.MovesOut > 0) {
		return Relief{At: v.Now, Size: last.Size, Given: last.Given + 1}, last.Given < last.Size
	}
	size := max(u.Ready/reliefShare, 1)
	if v.Now < last.At.Add(reliefSpan) {
		size = max(size, 2*last.Given)
	}
	return Relief{At: v.Now, Size: size, Given: 1}, true
}

// RestsUntil returns when load balance may move copies to a node that has been relieved, or [Never] if
// nothing forbids that. A change of the node's weight or eligibility ends its rest.
func (n *Node) RestsUntil() Time {
	if n.OperatorChangedAt > n.Relief.At {
		return Never
	}
	return n.Relief.At.Add(reliefRest)
}

// Suspects returns the chains that seem to have brought an overload to n: each one's leaving cured another
// node, and n became overloaded when it arrived.
func (v *View) Suspects(n *Node) []Arrival {
	overload := n.Condition(ConditionOverloaded)
	if overload == nil {
		return nil
	}
	var list []Arrival
	for _, a := range n.Arrivals {
		if a.Near(overload.Since) && v.Holds(n.ID, a.Chain) {
			list = append(list, a)
		}
	}
	return list
}

// Staying returns the chains that do not move for a node's health: the suspects of n, and those that have
// arrived there so lately that they may become suspects.
func (v *View) Staying(n *Node) []Arrival {
	list := v.Suspects(n)
	for _, a := range n.Arrivals {
		if v.Now < a.StaysUntil() && v.Holds(n.ID, a.Chain) {
			list = append(list, a)
		}
	}
	return list
}

// StaysUntil returns until when an overload of the chain's new node may be due to it.
func (a Arrival) StaysUntil() Time { return a.At.Add(reliefSpan) }

// Near reports whether the arrival is close enough to t to belong to the same trouble.
func (a Arrival) Near(t Time) bool { return a.At.Sub(t).Abs() < reliefSpan }
