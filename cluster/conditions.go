package cluster

import (
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownConditions is what a node has found wrong with itself.
type ownConditions struct {
	leader *leader.Loop

	mu  sync.Mutex
	why map[placement.ConditionKind]string
}

// ReportCondition sets what this node has found wrong with itself: [placement.ConditionCertificate] or
// [placement.ConditionName]. An empty cause ends the condition. The leader commits it after its next
// probe, and again whenever the text changes, so the text must not contain a time that counts down.
func (n *Node) ReportCondition(kind placement.ConditionKind, why string) {
	n.conditions.report(kind, why)
}

func (c *ownConditions) report(kind placement.ConditionKind, why string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.why == nil {
		c.why = map[placement.ConditionKind]string{}
	}
	if c.why[kind] = placement.CleanWhy(why); why == "" {
		delete(c.why, kind)
	}
}

// OwnConditions returns what this node has found wrong with itself, by kind and without times. It also
// works without a leader.
func (n *Node) OwnConditions() []placement.Condition { return n.conditions.list() }

func (c *ownConditions) list() []placement.Condition {
	c.mu.Lock()
	defer c.mu.Unlock()
	var list []placement.Condition
	for _, kind := range slices.Sorted(maps.Keys(c.why)) {
		list = append(list, placement.Condition{Kind: kind, Why: c.why[kind]})
	}
	if why := c.leader.Stalled(); why != "" {
		list = append(list, placement.Condition{Kind: placement.ConditionStalled, Why: why})
	}
	return list
}
