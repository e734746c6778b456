package fsm

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// arrivalsMax is how many arrivals a node remembers.
const arrivalsMax = 32

// openRelief counts a move in the round of its overloaded victim, or refuses it if that round is used up
// (docs/internals/rules.md#s36).
func (t *tx) openRelief(victim placement.NodeID) placement.Verdict {
	if t.level < feature.Steady {
		return placement.Refuse(placement.Unsupported, "relief: it is not known at feature level %d", t.level)
	}
	n, v := *t.node(victim), t.live()
	round, ok := relief.Next(&v, victim, n.Relief)
	if !ok {
		return placement.Refuse(placement.Cooling, "node %s waits for the effect of giving up %d copies",
			victim, n.Relief.Given)
	}
	if round.Given == 1 {
		t.clearSuspects(&n)
	}
	n.Relief = round
	t.putNode(&n)
	return placement.Verdict{}
}

// clearSuspects forgets the copies that left a node in its last round. The node needs another one, so they
// were not the cause of its trouble.
func (t *tx) clearSuspects(from *placement.Node) {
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

// completeRelief restarts the wait of the victim of a move, and records the arrival on its target. It does
// nothing for a move that is no relief, or has become a repair.
func (t *tx) completeRelief(c *placement.Chain, m *placement.Move) {
	if !m.Relief || m.From == "" {
		return
	}
	if old := t.node(m.From); old != nil {
		victim := *old
		victim.Relief.At = t.now
		t.putNode(&victim)
	}
	target := *t.node(m.To)
	v := t.live()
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
}

type arrivalRecord struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	From  placement.NodeID  `cbor:"2,keyasint"`
	At    placement.Time    `cbor:"3,keyasint"`
}
