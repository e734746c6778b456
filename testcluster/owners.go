package testcluster

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerTimeout is how long WaitOwner waits. It is long enough for a copy to be repaired and a default lease
// to expire.
const ownerTimeout = 2 * time.Minute

// Owner returns the node whose service owns the chain now: its Own callback is running, with a context that
// has not ended. For a database, it is the node whose copy lets clients in. It returns 0 if no node owns
// the chain. For the chains of pools, see [Cluster.WorkerOf].
func (c *Cluster) Owner(chain string) int {
	c.t.Helper()
	if primaries := c.primaries(placement.ChainID(chain)); len(primaries) > 0 {
		return primaries[0]
	}
	if id := c.ownerTracker.Owner(placement.ChainID(chain)); id != "" && c.WorkerOf(chain) == nil {
		return c.Number(id)
	}
	return 0
}

// WaitOwner waits until the service of a node, other than those in except, owns the chain. It
// returns the node.
func (c *Cluster) WaitOwner(chain string, except ...int) int {
	c.t.Helper()
	owner := 0
	what := fmt.Sprintf("chain %s has an owner", chain)
	if len(except) > 0 {
		what += fmt.Sprintf(" other than %v", except)
	}
	c.waitOwned(chain, false, what, func() bool {
		owner = c.Owner(chain)
		return owner != 0 && !slices.Contains(except, owner)
	})
	return owner
}

// waitOwned is like WaitFor. On a timeout, it adds a hint if the chain can never have the expected kind of
// owner (a worker or a node).
func (c *Cluster) waitOwned(chain string, byWorker bool, what string, ok func() bool) {
	c.t.Helper()
	if poll(ownerTimeout, waitPollInterval, ok) {
		return
	}
	c.failedWait.Store(chain)
	switch ch := c.newestView().Chain(placement.ChainID(chain)); {
	case ch == nil:
		what += ": there is no such chain: check its name, and the error of the call that creates it"
	case byWorker && ch.Spec.Pool == "":
		what += ": the chain is in no pool: set Pool in its spec, or call WaitOwner"
	case !byWorker && ch.Spec.Pool != "":
		what += ": the chain is in a pool: call WaitWorker"
	case !byWorker && !ch.Spec.Owned:
		what += ": the chain needs no owner: set Owned in its spec, or Acks for an adapter"
	}
	c.t.Fatalf("timeout after %v: %s", ownerTimeout, what)
}

// whyOwnerUnsettled returns why the owner of a chain has not settled, or "".
func (c *Cluster) whyOwnerUnsettled(v *fsm.View, ch *placement.Chain) string {
	if !ch.Spec.Owned {
		return ""
	}
	if ch.Spec.Acks != nil {
		return c.whyPrimaryUnsettled(v, ch)
	}
	o := v.Owner(ch.ID)
	canHaveOwner := slices.ContainsFunc(ch.Holders, func(h placement.Holder) bool { return v.MayOwn(ch, h.Node).OK() })
	switch {
	case o.Vacant() && canHaveOwner:
		return fmt.Sprintf("chain %s has no owner yet", ch.ID)
	case !o.Vacant() && o.Yielding != "":
		return fmt.Sprintf("node %s is handing over chain %s", o.Node, ch.ID)
	case !o.Vacant() && c.ownerTracker.Owner(ch.ID) != o.Node:
		return fmt.Sprintf("the service of node %s does not run for chain %s", o.Node, ch.ID)
	}
	return ""
}

// lateOwnReportsMax limits how many calls of Own are reported for returning late. A service with that bug usually has
// it for every chain.
const lateOwnReportsMax = 10

// reportLateOwn reports a call of Own that was still running when the chain's next owner started.
func (c *Cluster) reportLateOwn(err error) {
	switch {
	case c.lateOwnCalls.Add(1) > lateOwnReportsMax:
	case c.opts.StrictOwners:
		c.failf("%v", err)
	default:
		c.t.Logf("after %s: %v; Options.StrictOwners makes that a failure", formatElapsed(time.Now()), err)
	}
}

// checkOwners checks that no database has two primaries, and the invariant no-orphaned-chain: a chain that
// can have an owner gets one in time. A node that is down or cannot store the leader's entries is not
// expected to become an owner.
func (c *Cluster) checkOwners() {
	c.checkPrimaries()
	leader := c.Leader()
	// Treat a change of leader like a time without one. Even after a quick leadership transfer, the new leader
	// may have to wait a whole lease before it replaces an owner (Expiry, docs/internals/rules.md#o4).
	changed := leader != c.leaderAtLastCheck
	c.leaderAtLastCheck = leader
	if leader == 0 || changed || !c.hasQuorum(leader) {
		c.ownerTracker.Check(nil, nil)
		return
	}
	v := c.View(leader)
	c.ownerTracker.Check(&v.View, func(id placement.NodeID) bool {
		m := c.member(c.Number(id))
		return m.running() && c.canReplicate(leader, m)
	})
}

// canReplicate reports whether m can receive and store the leader's entries. Heartbeats do not show that: they need no
// disk, and are short enough for any MTU.
func (c *Cluster) canReplicate(leader int, m *member) bool {
	c.mu.Lock()
	isCut := slices.Contains(c.oneWayCuts, [2]int{leader, m.number}) ||
		slices.Contains(c.oneWayCuts, [2]int{m.number, leader})
	c.mu.Unlock()
	return !isCut && c.Connected(leader, m.number) && !m.smallMTU.Load() && !m.disk.isStalled()
}

// hasQuorum reports whether a majority of the voters can store what the leader sends. A voter whose disk hangs
// still answers heartbeats, so a node can lead without being able to commit.
func (c *Cluster) hasQuorum(leader int) bool {
	s, _ := c.member(leader).status()
	return 2*c.workingVoters(leader) > len(s.Voters)
}

// workingVoters counts the voters that node i can reach, and whose disks work. A wiped node does not count, although
// the old node with its id may still have a vote.
func (c *Cluster) workingVoters(i int) (count int) {
	known, _ := c.member(i).status()
	votes := map[string]bool{} // by instance
	for _, server := range known.Servers {
		votes[server.Instance] = server.Voter
	}
	for _, m := range c.allMembers() {
		s, ok := m.status()
		if ok && votes[s.Instance] && c.canReplicate(i, m) && !m.process().isEnding() {
			count++
		}
	}
	return count
}
