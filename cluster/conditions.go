package cluster

import (
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownConditions holds the node conditions that this node has detected on itself.
type ownConditions struct {
	leader *leader.Loop

	mu      sync.Mutex
	reasons map[placement.ConditionKind]string
}

// ReportCondition sets a condition that this node has detected on itself: [placement.ConditionCertificate]
// or [placement.ConditionName]. An empty reason clears the condition. The leader commits the condition
// after its next probe, and again whenever the reason changes, so the reason must not contain a countdown.
func (n *Node) ReportCondition(kind placement.ConditionKind, why string) {
	n.conditions.report(kind, why)
}

func (c *ownConditions) report(kind placement.ConditionKind, why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.reasons == nil {
		c.reasons = map[placement.ConditionKind]string{}
	}
	if c.reasons[kind] = placement.CleanWhy(why); why == "" {
		delete(c.reasons, kind)
	}
}

// OwnConditions returns the conditions that this node has detected on itself, without timestamps. It also
// works without a leader.
func (n *Node) OwnConditions() []placement.Condition { return n.conditions.list() }

func (c *ownConditions) list() []placement.Condition {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []placement.Condition
	for _, kind := range slices.Sorted(maps.Keys(c.reasons)) {
		list = append(list, placement.Condition{Kind: kind, Why: c.reasons[kind]})
	}
	if why := c.leader.Stalled(); why != "" {
		list = append(list, placement.Condition{Kind: placement.ConditionStalled, Why: why})
	}
	return list
}
