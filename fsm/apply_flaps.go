package fsm

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// A node flaps (docs/internals/rules.md#s18) if it fails flapsMax times within flapWindow of cluster
// time.
const (
	flapsMax   = 5
	flapWindow = 10 * time.Minute // also how long a quarantined node must stay alive to be released
)

// recordFlap records that a node failed a probe or restarted while it was alive. A node
// that flaps is quarantined: it gets no copies until it has been alive for flapWindow, or
// an operator releases it. Nodes that an operator has cordoned or drained keep that state.
// Restarts during maintenance do not count.
// If many nodes flap, the network or the leader is the likely cause, so no more are
// quarantined.
func (t *tx) recordFlap(n *placement.Node) {
	if n.Absent() || n.Eligibility != placement.Eligible && n.Eligibility != placement.NodeQuarantined {
		return
	}
	falls := slices.DeleteFunc(slices.Clone(n.Falls), func(at placement.Time) bool { return t.now.Sub(at) >= flapWindow })
	falls = append(falls, t.now)
	n.Falls = falls[max(len(falls)-flapsMax, 0):]
	if len(n.Falls) == flapsMax && n.Eligibility == placement.Eligible && t.mayQuarantine() {
		n.Eligibility = placement.NodeQuarantined
	}
}

// WhyQuarantined returns why a node is quarantined, or "" if it is not.
func WhyQuarantined(n *placement.Node) string {
	switch {
	case n.Eligibility != placement.NodeQuarantined:
		return ""
	case len(n.Falls) == flapsMax:
		return fmt.Sprintf("it failed or restarted %d times within %.0f minutes", flapsMax, flapWindow.Minutes())
	}
	// The state does not record the cause, so name both possibilities: pulls have failed, or the node flapped
	// long ago and has failed again.
	return fmt.Sprintf("it failed to pull the copies of %d chains in a row, or it keeps failing", failedPullsMax)
}

// mayQuarantine reports whether one more node may be quarantined: at most a third of the
// members, but always at least one.
func (t *tx) mayQuarantine() bool {
	c := t.census()
	return c.quarantined+1 <= max(c.members/3, 1)
}

// recoveredNodes returns the quarantined nodes that have been alive for flapWindow.
func (s *state) recoveredNodes() []*placement.Node {
	var recovered []*placement.Node
	s.nodes.Scan(func(_ placement.NodeID, n *placement.Node) bool {
		since := n.Since
		for _, at := range n.Falls {
			since = max(since, at)
		}
		if n.Eligibility == placement.NodeQuarantined && n.State == placement.NodeAlive && s.now.Sub(since) >= flapWindow {
			recovered = append(recovered, n)
		}
		return true
	})
	return recovered
}
