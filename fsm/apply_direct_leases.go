package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// With on_silence: continue, the replicas of a database renew their primary's lease directly while the
// leader does not answer. A replica that restarts forgets how long its last renewal lasts, so it must wait
// for the longest possible one. This file keeps that limit, Replication.DirectTTL, in the state
// (docs/internals/rules.md#r11).

// replicaLeaseTTL returns how long a lease from a database's replicas may last with the current settings, or 0 if
// its replicas renew no leases.
func (t *tx) replicaLeaseTTL(c *placement.Chain) time.Duration {
	if !c.Spec.Continues() {
		return 0
	}
	v := t.liveView()
	return v.LeaseTTL()
}

// raiseDirectTTL raises a database's DirectTTL to what the current settings allow, and reports whether it
// has changed. The caller gives the chain a new revision.
func (t *tx) raiseDirectTTL(c *placement.Chain) bool {
	o := t.owners.of(c.ID)
	ttl := t.replicaLeaseTTL(c)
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
	v := t.liveView()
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
			t.notifyOwnerChange(c.ID)
		}
	}
}
