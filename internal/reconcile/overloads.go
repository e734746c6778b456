package reconcile

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// overloadDelay is how long a node must look overloaded before the leader commits the condition. A node's health
// is relative to the healthiest node, so one outdated sample can cause a brief false alarm.
const overloadDelay = 30 * time.Second

// Overloads decides when the condition [placement.ConditionOverloaded] begins and ends. The zero value is ready
// to use.
type Overloads struct {
	since map[placement.NodeID]placement.Time // since when each node without the condition has looked overloaded
}

// Next returns the changes of conditions to commit, and when to call it again at the latest, or Never.
func (o *Overloads) Next(view *fsm.View, facts placement.Facts, now placement.Time) (
	changes []*fsm.SetCondition, wake placement.Time,
) {
	if view.FeatureLevel < feature.Steady {
		return nil, placement.Never
	}
	before := o.since
	o.since = map[placement.NodeID]placement.Time{}
	why := relief.Overloads(&view.View, facts)
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		change := Condition(view, n, placement.ConditionOverloaded, why(n))
		if change == nil {
			return true
		}
		since, seen := before[id]
		if !seen {
			since = now
		}
		if change.Why == "" || now.Sub(since) >= overloadDelay {
			changes = append(changes, change)
		} else {
			o.since[id] = since
			wake = Earlier(wake, since.Add(overloadDelay))
		}
		return true
	})
	return changes, wake
}
