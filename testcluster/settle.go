package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Time limits and intervals, in fake time.
const (
	leaderTimeout      = 30 * time.Second
	settleTimeout      = 20 * time.Minute // long enough for the repair delay (a minute) and for backoffs
	settleQuietPeriod  = 2 * time.Second  // Settle needs this long without a decision: four rounds of the leader
	waitPollInterval   = 5 * time.Millisecond
	settlePollInterval = 50 * time.Millisecond
	verifyTimeout      = time.Second
)

// WaitFor polls a condition until it is true, and fails the test if the given duration of fake time passes
// first. The first argument describes the condition in the failure message.
func (c *Cluster) WaitFor(what string, most time.Duration, ok func() bool) {
	c.t.Helper()
	if !poll(most, waitPollInterval, ok) {
		c.failedWait.Store(what)
		c.t.Fatalf("timeout after %v: %s", most, what)
	}
}

// poll calls ok until it returns true, and reports whether that happened in time. The two durations are the
// timeout and the pause between calls.
func poll(most, step time.Duration, ok func() bool) bool {
	for began := time.Now(); !ok(); time.Sleep(step) {
		if time.Since(began) >= most {
			return false
		}
	}
	return true
}

// WaitLeader waits for a leader that a quorum confirms, and returns its number.
func (c *Cluster) WaitLeader() int {
	c.t.Helper()
	leader := 0
	c.WaitFor("a leader", leaderTimeout, func() bool {
		leader = c.Leader()
		return leader != 0 && c.isConfirmedLeader(leader)
	})
	return leader
}

// isConfirmedLeader reports whether a quorum confirms that node i is the leader.
func (c *Cluster) isConfirmedLeader(i int) bool {
	ctx, cancel := context.WithTimeout(context.Background(), verifyTimeout)
	defer cancel()
	_, err := c.Node(i).Node().Read(ctx, cluster.Linearizable)
	return err == nil
}

// Settle waits until the cluster has recovered from all faults, and fails the test if that
// takes longer than 20 minutes of fake time. The conditions are: there is a leader; the
// state shows correctly which nodes are running; every chain is healthy, or has a copy on
// every eligible node if there are too few; there are no open moves and no recent
// decisions; the workers that can reach the cluster, and no others, have sessions, and own the
// chains of their pools; and every node that the leader can reach has the same state.
func (c *Cluster) Settle() {
	c.t.Helper()
	began, calmSince, decided := time.Now(), time.Now(), placement.Revision(0)
	for {
		c.checkUnexpectedExits()
		leader, why := c.whyUnsettled()
		now := c.newestView().Decided()
		if why != "" || now != decided {
			calmSince, decided = time.Now(), now
		}
		if why == "" && time.Since(calmSince) < settleQuietPeriod {
			why = "the scheduler still makes decisions"
		}
		if why == "" {
			why = c.whyLagging(leader)
		}
		if why == "" {
			break
		}
		if time.Since(began) > settleTimeout {
			c.failedWait.Store(why)
			c.t.Fatalf("not settled within %v: %s", settleTimeout, why)
		}
		time.Sleep(settlePollInterval)
	}
	c.CheckSame()
}

// whyUnsettled returns the leader, or why the cluster has not settled.
func (c *Cluster) whyUnsettled() (leader int, why string) {
	if leader = c.Leader(); leader == 0 {
		return 0, "there is no leader"
	}
	v, able := c.View(leader), map[bool]int{} // eligible nodes, with (true) and without an adapter
	for _, m := range c.allMembers() {
		if why := c.whyNodeUnsettled(v, leader, m); why != "" {
			return 0, why
		}
		if n := v.Node(placement.NodeID(m.name)); n != nil && n.State == placement.NodeAlive && n.Eligibility == placement.Eligible {
			able[n.HasAdapter()]++
		}
	}
	v.Chains.Ascend("", func(_ placement.ChainID, ch *placement.Chain) bool {
		if ch.Spec.Pool == "" {
			why = cmp.Or(whyChainUnsettled(v, ch, able[ch.Spec.Acks != nil]), c.whyOwnerUnsettled(v, ch))
		}
		return why == ""
	})
	return leader, cmp.Or(why, c.whyPoolsUnsettled(v, leader))
}

// whyNodeUnsettled returns how the leader's view of a node differs from the node's real state, or "" if
// they agree.
func (c *Cluster) whyNodeUnsettled(v *fsm.View, leader int, m *member) string {
	n := v.Node(placement.NodeID(m.name))
	s, running := m.status()
	switch {
	case running && c.Connected(leader, m.number):
		if n != nil && n.Instance != s.Instance {
			return fmt.Sprintf("node %s has lost its disk, and the old node still has its id: "+
				"call WaitFor with Readmit after Wipe and Restart", m.name)
		}
		if n == nil || n.State != placement.NodeAlive || n.Incarnation != s.Incarnation ||
			!n.Inventoried && !m.hasExternalRunner {
			return fmt.Sprintf("node %s is running, but the state does not show it as alive with an inventory", m.name)
		}
	case n != nil && n.State != placement.NodeDead && n.State != placement.NodeLeft:
		return fmt.Sprintf("node %s is unreachable, but the state shows it as %s", m.name, n.State)
	}
	return ""
}

// whyChainUnsettled returns why a chain has not settled, or "". able is the number of eligible
// nodes.
func whyChainUnsettled(v *fsm.View, ch *placement.Chain, able int) string {
	if len(ch.Moves) > 0 {
		return fmt.Sprintf("chain %s has open moves", ch.ID)
	}
	for i := range ch.Holders {
		if h := &ch.Holders[i]; h.Phase != placement.Ready {
			return fmt.Sprintf("chain %s is %s on %s", ch.ID, h.Phase, h.Node)
		}
	}
	health := v.HealthOf(ch)
	lacking := health == placement.HealthUnder || health == placement.HealthUnplaceable
	if health == placement.HealthHealthy || lacking && v.LiveCount(ch) == able {
		return ""
	}
	return fmt.Sprintf("chain %s is %s, with %d live copies of %d", ch.ID, health, v.LiveCount(ch), ch.Spec.Desired)
}

// whyLagging returns which reachable node has not applied the leader's last entry, or "".
func (c *Cluster) whyLagging(leader int) string {
	index := c.View(leader).Index
	for _, m := range c.allMembers() {
		if got := m.view().Index; m.running() && c.Connected(leader, m.number) && got != index {
			return fmt.Sprintf("node %s has applied index %d, the leader %d", m.name, got, index)
		}
	}
	return ""
}

// CheckSame fails the test if two nodes, running or not, have different states after applying the same
// entry. It also checks that the totals in the state match the chains. Settle and the end of the test call
// it.
func (c *Cluster) CheckSame() {
	c.t.Helper()
	if c.invariants != nil {
		c.invariants.CheckStates()
	}
}
