package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A member that restarts has forgotten for how long it renewed its primary's lease, and under which settings. This
// file keeps the upper limit in the state (docs/internals/rules.md#r11).

// directTTL returns for how long a direct renewal of c may last with the present settings; 0 = there are none.
func (t *tx) directTTL(c *placement.Chain) time.Duration {
	if !c.Spec.Continues() {
		return 0
	}
	v := t.live()
	return v.LeaseTTL()
}

// raiseDirectTTL makes the limit of the present token of c fit the settings, and reports whether it has changed.
// The caller gives the chain a new revision.
func (t *tx) raiseDirectTTL(c *placement.Chain) bool {
	o := t.owners.of(c.ID)
	ttl := t.directTTL(c)
	if o.Vacant() || o.Replication == nil || o.Yielding == placement.YieldDeleted || ttl <= o.Replication.DirectTTL {
		return false
	}
	next := *o
	next.Replication = new(*o.Replication)
	next.Replication.DirectTTL = ttl
	t.owners.set(c.ID, &next)
	return true
}

// raiseDirectTTLs calls raiseDirectTTL for all primaries.
func (t *tx) raiseDirectTTLs() {
	if t.level < placement.ContinuingLevel {
		return
	}
	var chains []*placement.Chain
	v := t.live()
	v.Nodes.Ascend("", func(node placement.NodeID, n *placement.Node) bool {
		if n.HasAdapter() {
			for _, o := range t.owners.ownedBy(node, n.Incarnation) {
				chains = append(chains, t.chain(o.Chain))
			}
		}
		return true
	})
	for _, c := range chains {
		if c != nil && t.raiseDirectTTL(c) {
			t.ownerChanged(c.ID)
		}
	}
}
