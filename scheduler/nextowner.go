package scheduler

import "github.com/holdfast-cluster/holdfast/placement"

// NextOwner picks the chain's next owner when an operator requests a hand-over without naming a node. If no other
// node can own the chain, the second result says why.
func NextOwner(v *placement.View, c *placement.Chain, down placement.ServiceDown) (placement.NodeID, placement.Verdict) {
	o := v.Owner(c.ID)
	switch {
	case o == nil:
		return "", placement.Refuse(placement.NoOwner, "chain %s needs no owner, because owned is not set", c.ID)
	case o.Vacant():
		return "", placement.Refuse(placement.NoOwner, "chain %s has no owner now: %s", c.ID, v.WhyVacant(c))
	}
	size := ownerCapacities(v)
	next := v.Successor(c, func(n *placement.Node) int {
		if down.On(n) {
			return -1
		}
		return size.loadPerCapacity(n, ownerLoadOn(v, n.ID)+ownershipLoad(v, c))
	})
	if next != nil {
		return next.ID, placement.Verdict{}
	}
	for i := range c.Holders {
		switch id := c.Holders[i].Node; {
		case id == o.Node:
		case !v.MayOwn(c, id).OK():
			return "", placement.Refuse(placement.IneligibleTarget, "no other node can own chain %s: %s", c.ID, v.MayOwn(c, id).Detail)
		case down.On(v.Node(id)):
			return "", placement.Refuse(placement.IneligibleTarget, "no other node can own chain %s: the service on node %s is not running", c.ID, id)
		default:
			return "", placement.Refuse(placement.IneligibleTarget, "no other node can own chain %s: node %s is leaving, or its service has just given the chain up", c.ID, id)
		}
	}
	return "", placement.Refuse(placement.IneligibleTarget, "no other node can own chain %s: none has a copy", c.ID)
}
