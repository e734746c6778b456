package scheduler

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// lagFunc is the type of [Input].Lag.
type lagFunc = func(*placement.Chain, placement.NodeID) (lag time.Duration, fit bool)

// withLagLimit wraps a function that rates possible owners. The wrapper returns -1, which excludes a node, if the
// node's replica is not fit to take over or lags by more than limit (docs/internals/rules.md#r5).
func withLagLimit(
	c *placement.Chain, lag lagFunc, limit time.Duration, owned func(*placement.Node) int,
) func(*placement.Node) int {
	return func(n *placement.Node) int {
		if !lagsAtMost(c, n.ID, lag, limit) {
			return -1
		}
		return owned(n)
	}
}

func lagsAtMost(c *placement.Chain, node NodeID, lag lagFunc, limit time.Duration) bool {
	if c.Spec.Acks == nil || lag == nil {
		return true
	}
	behind, fit := lag(c, node)
	return fit && behind <= limit
}

// pickSuccessor chooses the next owner when the current owner must give up the chain; see
// [placement.View.Successor]. For a database, it prefers the healthy, eligible replicas that lag least, because
// clients wait until the new primary has caught up.
func pickSuccessor(
	v *placement.View, c *placement.Chain, lag lagFunc, owned func(*placement.Node) int,
) *placement.Node {
	if c.Spec.Acks != nil {
		for _, limit := range [...]time.Duration{0, placement.LagSmall / 4} {
			if n := v.Successor(c, withLagLimit(c, lag, limit, owned)); n != nil && !n.Impaired() &&
				n.Eligibility == placement.Eligible {
				return n
			}
		}
	}
	return v.Successor(c, withLagLimit(c, lag, placement.LagSmall, owned))
}
