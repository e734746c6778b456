package scorer

import (
	"fmt"
	"math"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Overloads returns a function that says why a node is overloaded, or "" if it is not. A node becomes
// overloaded when the health of its run queue or memory is below the floor. It stays so, with the same
// cause, until it is known to be above the floor by the gap.
func Overloads(v *placement.View, facts placement.Facts) func(*placement.Node) (why string) {
	healthiest := noReadings()
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if n.Open() {
			healthiest = healthiest.least(sampled(n, facts))
		}
		return true
	})
	return func(n *placement.Node) string {
		readings := sampled(n, facts)
		health, known := readings.less(healthiest).health()
		switch was := n.Condition(placement.ConditionOverloaded); {
		case was != nil && (!known || health < min(v.Config.ScoreFloor+v.Config.HysteresisGap, 1)):
			return was.Why
		case health < v.Config.ScoreFloor:
			return readings.less(healthiest).worse(readings)
		}
		return ""
	}
}

// worse describes the reading of actual for which v has the lower health.
func (v healthReadings) worse(actual healthReadings) string {
	if math.IsNaN(v.queue) || memoryHealth(v.memory) < queueHealth(v.queue) {
		return fmt.Sprintf("its memory has been %.0f%% full", 100*actual.memory)
	}
	return fmt.Sprintf("its run queue has reached %.1f per core", actual.queue)
}

// sampled returns the readings of a node.
func sampled(n *placement.Node, facts placement.Facts) healthReadings {
	if s, known := facts.Sample(n.ID); known {
		return readingsOf(n, s)
	}
	return noReadings()
}

// healthFor returns the health of n as it counts for a copy (docs/internals/rules.md#s36).
//
// For a copy that is there, poor health does not count while the node waits for the effect of a relief, or if
// the trouble may have come with the chain. All other reasons to move the copy remain. For a copy that would come,
// a node that has not recovered from an overload is just below the floor, and one that crawls counts as slow.
func (n *node) healthFor(held, suspect bool, floor placement.Score) float64 {
	switch {
	case held && (n.waits || suspect):
		return 1
	case held:
		return n.health
	case n.crawls:
		return min(n.health, slow)
	case n.overloaded:
		return min(n.health, justBelow(floor))
	}
	return n.health
}

func justBelow(floor placement.Score) float64 { return 0.9 * floor.Float() }

// healthOn returns the health of node i for the copy. A node that rests takes the copies of another overloaded
// one only if no other node can.
func (s *subject) healthOn(i int) float64 {
	c, n := &s.current, &s.nodes[i]
	health := n.healthFor(c.holds(i), c.suspect, c.floor)
	if n.rests && !c.holds(i) && s.victim != none && s.nodes[s.victim].health < c.floor.Float() {
		return min(health, justBelow(c.floor))
	}
	return health
}
