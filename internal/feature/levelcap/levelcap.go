package levelcap

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Capability has the limit of a node that has one.
const Capability = "holdfast.feature_level_max"

// namesMax is how many nodes an advice names.
const namesMax = 5

// ErrTooLow is wrapped by the error that ends a node whose limit is below the cluster's level.
var ErrTooLow = errors.New("a level cannot be lowered")

// TooLow returns the error for a limit that is below the cluster's level.
func TooLow(limit, level int) error {
	return fmt.Errorf("--feature-level-max is %d, but the cluster is at feature level %d, and %w: "+
		"remove the setting, or set it to %[2]d", limit, level, ErrTooLow)
}

// Mark returns the capabilities of a node with that limit; 0 = none. It does not change list.
func Mark(list placement.Capabilities, limit int) placement.Capabilities {
	if limit == 0 {
		return list
	}
	list = append(slices.Clone(list), placement.Capability{
		Key: Capability, Number: float64(limit), IsNumber: true,
	})
	slices.SortFunc(list, func(a, b placement.Capability) int { return cmp.Compare(a.Key, b.Key) })
	return list
}

// Limits reports whether n is a member whose last process had a limit. That is its FeatureLevel.
func Limits(n *placement.Node) bool {
	_, marked := n.Capabilities.Get(Capability)
	return marked && n.State != placement.NodeLeft
}

// Below returns the members whose limit is below a level, whether they run or not.
func Below(v *placement.View, level int) []string {
	var ids []string
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.FeatureLevel < level && Limits(n) {
			ids = append(ids, string(id))
		}
		return true
	})
	return ids
}

// Advice says what an operator must do so that the cluster reaches a level.
func Advice(v *placement.View, level int) string {
	ids := Below(v, level)
	if len(ids) == 0 {
		return "upgrade every server"
	}
	names := strings.Join(ids[:min(len(ids), namesMax)], ", ")
	if len(ids) > namesMax {
		names += fmt.Sprintf(" and %d more", len(ids)-namesMax)
	}
	older := false
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		older = n.FeatureLevel < level && n.State != placement.NodeLeft && !Limits(n)
		return !older
	})
	restart := "restart " + names + " without --feature-level-max"
	if older {
		return "upgrade every server, and " + restart
	}
	return restart
}
