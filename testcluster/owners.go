package testcluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerMax is how long WaitOwner waits: for the repair of a copy, and a lease of the default length.
const ownerMax = 2 * time.Minute

// Owner returns the node whose service owns the chain now: its Own runs, and the context has not
// ended. For a database, it is the node whose copy lets clients in. It returns 0 if no node owns
// the chain. For the chains of pools, see [Cluster.WorkerOf].
func (c *Cluster) Owner(chain string) int {
	c.t.Helper()
	if primaries := c.primaries(placement.ChainID(chain)); len(primaries) > 0 {
		return primaries[0]
	}
	if id := c.services.Owner(placement.ChainID(chain)); id != "" && c.WorkerOf(chain) == nil {
		return c.Number(id)
	}
	return 0
}

// WaitOwner waits until the service of a node, other than those in except, owns the chain. It
// returns the node.
func (c *Cluster) WaitOwner(chain string, except ...int) int {
	c.t.Helper()
	owner := 0
	c.WaitFor(fmt.Sprintf("chain %s has an owner other than %v", chain, except), ownerMax, func() bool {
		owner = c.Owner(chain)
		return owner != 0 && !slices.Contains(except, owner)
	})
	return owner
}

// ownerUnsettled returns why the owner of a chain has not settled, or "".
func (c *Cluster) ownerUnsettled(v *fsm.View, ch *placement.Chain) string {
	if !ch.Spec.Owned {
		return ""
	}
	if ch.Spec.Acks != nil {
		return c.primaryUnsettled(v, ch)
	}
	o := v.Owner(ch.ID)
	able := slices.ContainsFunc(ch.Holders, func(h placement.Holder) bool { return v.MayOwn(ch, h.Node).OK() })
	switch {
	case o.Vacant() && able:
		return fmt.Sprintf("chain %s has no owner yet", ch.ID)
	case !o.Vacant() && o.Yielding != "":
		return fmt.Sprintf("node %s is handing over chain %s", o.Node, ch.ID)
	case !o.Vacant() && c.services.Owner(ch.ID) != o.Node:
		return fmt.Sprintf("the service of node %s does not run for chain %s", o.Node, ch.ID)
	}
	return ""
}

// lingersMax limits the reports of calls of Own that linger. A service that does it, does it for every chain.
const lingersMax = 10

// lingers reports a call of Own that has outlived the start of its successor.
func (c *Cluster) lingers(err error) {
	switch {
	case c.lingered.Add(1) > lingersMax:
	case c.opts.StrictOwners:
		c.failf("%v", err)
	default:
		c.t.Logf("after %s: %v; Options.StrictOwners makes that a failure", age(time.Now()), err)
	}
}

// checkOwners checks no-orphaned-chain. While a node is impaired, nothing is expected of it.
func (c *Cluster) checkOwners() {
	c.checkPrimaries()
	leader := c.Leader()
	if leader == 0 {
		c.services.Check(nil, nil)
		return
	}
	v := c.View(leader)
	c.services.Check(&v.View, func(id placement.NodeID) bool {
		m := c.member(c.Number(id))
		return m.running() && c.Connected(leader, m.number) && !m.disk.stalled()
	})
}
