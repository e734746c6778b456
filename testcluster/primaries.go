package testcluster

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// primaries returns the running nodes whose copies of a database let clients in.
func (c *Cluster) primaries(chain placement.ChainID) (nodes []int) {
	for _, m := range c.allMembers() {
		if a := m.lastAgent(); m.hasAdapter.Load() && m.running() && a != nil && a.Node() != nil {
			if _, ok := a.Node().Serves(chain); ok {
				nodes = append(nodes, m.number)
			}
		}
	}
	return nodes
}

// checkPrimaries checks the invariant one-owner for databases: at most one copy serves clients.
func (c *Cluster) checkPrimaries() {
	for _, m := range c.allMembers() {
		if !m.hasAdapter.Load() || !m.running() {
			continue
		}
		m.view().OwnedOn(placement.NodeID(m.name)).Ascend("", func(chain placement.ChainID, _ struct{}) bool {
			if nodes := c.primaries(chain); len(nodes) > 1 {
				c.failf("one-owner: nodes %v serve chain %s", nodes, chain)
			}
			return true
		})
	}
}

// whyPrimaryUnsettled returns why the primary or the members of a database have not settled, or "".
func (c *Cluster) whyPrimaryUnsettled(v *fsm.View, ch *placement.Chain) string {
	o, r := v.Owner(ch.ID), v.Replication(ch.ID)
	switch {
	case o.Vacant():
		return fmt.Sprintf("chain %s has no primary", ch.ID)
	case o.Yielding != "":
		return fmt.Sprintf("node %s is handing over chain %s", o.Node, ch.ID)
	case !slices.Contains(c.primaries(ch.ID), c.Number(o.Node)):
		return fmt.Sprintf("the primary of chain %s on node %s does not serve", ch.ID, o.Node)
	}
	wanted := 0
	for i := range ch.Holders {
		if node := ch.Holders[i].Node; ch.Wanted(node) {
			if wanted++; r.Member(node) == nil {
				return fmt.Sprintf("the copy of chain %s on node %s is no member yet", ch.ID, node)
			}
		}
	}
	if wanted > r.Acks && wanted < len(r.Members) {
		return fmt.Sprintf("chain %s has %d members for %d copies", ch.ID, len(r.Members), wanted)
	}
	return ""
}
