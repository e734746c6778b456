package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// arrivalsMax limits Node.Arrivals, the copies that a node has recently taken from overloaded nodes.
const arrivalsMax = 32

// countOverloadEviction counts a move away from an overloaded node in the node's eviction round
// (docs/internals/rules.md#s36). It refuses the move if that round is full.
//
// An eviction round is a limited batch of moves, followed by a wait for their effect. The load average of
// n1 falls only slowly. Without the wait, all chains would leave n1 before its load showed that the first
// few moves were enough.
func (t *tx) countOverloadEviction(victim placement.NodeID) placement.Verdict {
	if t.level < feature.Steady {
		return placement.Refuse(placement.Unsupported, "relief: it is not known at feature level %d", t.level)
	}
	n, v := *t.node(victim), t.liveView()
	round, ok := relief.Next(&v, victim, n.Relief)
	if !ok {
		return placement.Refuse(placement.Cooling, "node %s waits for the effect of giving up %d copies",
			victim, n.Relief.Given)
	}
	if round.Given == 1 {
		t.forgetArrivalsFrom(&n)
	}
	n.Relief = round
	t.putNode(&n)
	return placement.Verdict{}
}

// enforceEvictShare limits how many chains a user's score may move from or to a node in one eviction round
// (docs/internals/rules.md#s36). It counts the decision in the rounds of both nodes, or refuses it if
// either round is full. It changes the state, so it must be the last check of a decision.
func (t *tx) enforceEvictShare(d *placement.Decision) placement.Verdict {
	v, isHandOver := t.liveViewWithOwners(), d.Kind == placement.KindHandOver
	switch {
	case d.ScoredBy == "" && d.Cause == placement.CauseBalance:
		t.countRefill(d.From, d.To, isHandOver)
		return placement.Verdict{}
	case d.ScoredBy == "":
		return placement.Verdict{}
	case t.level < feature.Paced:
		return placement.Refuse(placement.Unsupported, "scored_by: it is not known at feature level %d", t.level)
	case relief.Paced(&v):
		from, to := t.nodeOrWorker(d.From), t.nodeOrWorker(d.To)
		given, ok := relief.Give(&v, from, isHandOver)
		if !ok {
			return placement.Refuse(placement.Cooling, "%s waits for the effect of giving up %d chains (evict_share)",
				d.From, from.Relief.Given)
		}
		taken, ok := relief.Take(&v, to, isHandOver, given.Base)
		if !ok {
			return placement.Refuse(placement.Cooling, "%s waits for the effect of taking %d chains (evict_share)",
				d.To, to.Intake.Given)
		}
		given.ScoredBy = d.ScoredBy
		if !isHandOver {
			given.Open++
			taken.Open++
		}
		t.putEvictionRounds(d.From, given, from.Intake)
		t.putEvictionRounds(d.To, to.Relief, taken)
	}
	t.countScoreDrivenMove(d)
	return placement.Verdict{}
}

// countRefill counts a balance move or hand-over in the target's round of incoming chains. It does so only
// while the target is being refilled, after a user's score has evicted chains from it; see
// [relief.Recovers].
func (t *tx) countRefill(from, to placement.NodeID, isHandOver bool) {
	v := t.liveViewWithOwners()
	if n := t.nodeOrWorker(to); n != nil && relief.Recovers(&v, n) {
		taken, _ := relief.Take(&v, n, isHandOver, relief.Chains(&v, from, isHandOver))
		t.putEvictionRounds(to, n.Relief, taken)
	}
}

// liveViewWithOwners is like [state.liveView], but also sets OwnedBy, the chains that each node owns.
func (t *tx) liveViewWithOwners() placement.View {
	v := t.liveView()
	v.OwnedBy = chainsByNodeTable{t.owners.byNode}
	return v
}

// nodeOrWorker returns a node, or a worker as a node, or nil.
func (t *tx) nodeOrWorker(id placement.NodeID) *placement.Node {
	v := t.liveView()
	if w := v.WorkerAt(id); w != nil {
		return w.AsNode()
	}
	return t.node(id)
}

// putEvictionRounds stores the current eviction rounds of a node or worker: Relief for outgoing chains, and
// Intake for incoming ones.
func (t *tx) putEvictionRounds(id placement.NodeID, given, taken placement.Relief) {
	v := t.liveView()
	if old := v.WorkerAt(id); old != nil {
		w := *old
		w.Relief = given
		w.Intake = taken
		t.putWorker(&w)
		return
	}
	n := *t.node(id)
	n.Relief = given
	n.Intake = taken
	t.putNode(&n)
}

// forgetArrivalsFrom removes the copies that recently left an overloaded node from the other nodes'
// Arrivals, the lists of copies that may cause overload. The node is still overloaded without these copies,
// so they were not the cause.
func (t *tx) forgetArrivalsFrom(from *placement.Node) {
	innocent := func(a placement.Arrival) bool { return a.From == from.ID && relief.Near(a, t.now) }
	var changed []placement.Node
	t.nodes.Scan(func(_ placement.NodeID, n *placement.Node) bool {
		if slices.ContainsFunc(n.Arrivals, innocent) {
			changed = append(changed, *n)
		}
		return true
	})
	for i := range changed {
		n := &changed[i]
		n.Arrivals = slices.DeleteFunc(slices.Clone(n.Arrivals), innocent)
		t.putNode(n)
	}
}

// noteEvictionCompleted is called when a move completes. If the move belongs to an eviction round, the
// source node restarts its wait for the round's effect.
//
// If a user's score caused the move, the target restarts its wait too. If an overload caused it, the target
// adds the copy to its Arrivals. A move that has become a repair is ignored.
func (t *tx) noteEvictionCompleted(c *placement.Chain, m *placement.Move) {
	if !m.Relief || m.From == "" {
		return
	}
	target := *t.node(m.To)
	if old := t.node(m.From); old != nil {
		victim := *old
		victim.Relief.At = t.now
		victim.Relief.Open = max(victim.Relief.Open-1, 0)
		t.putNode(&victim)
		if victim.Relief.ScoredBy != "" {
			target.Intake.At = t.now
			target.Intake.Open = max(target.Intake.Open-1, 0)
			t.putNode(&target)
			return
		}
	}
	v := t.liveView()
	kept := relief.Suspects(&v, &target)
	if kept == nil {
		old := func(a placement.Arrival) bool { return !relief.Near(a, t.now) }
		kept = slices.DeleteFunc(slices.Clone(target.Arrivals), old)
	}
	kept = append(kept, placement.Arrival{Chain: c.ID, From: m.From, At: t.now})
	target.Arrivals = kept[max(len(kept)-arrivalsMax, 0):]
	t.putNode(&target)
}

type reliefRecord struct {
	At    placement.Time `cbor:"1,keyasint"`
	Size  int            `cbor:"2,keyasint"`
	Given int            `cbor:"3,keyasint"`

	Number   int    `cbor:"4,keyasint,omitempty"` // from here on: feature level 14
	Open     int    `cbor:"5,keyasint,omitempty"`
	Base     int    `cbor:"6,keyasint,omitempty"`
	ScoredBy string `cbor:"7,keyasint,omitempty"`
}

type arrivalRecord struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	From  placement.NodeID  `cbor:"2,keyasint"`
	At    placement.Time    `cbor:"3,keyasint"`
}
