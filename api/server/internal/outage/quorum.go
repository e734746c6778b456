package outage

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Voters are the voters of the raft configuration.
type Voters struct {
	All  []placement.NodeID
	Late []placement.NodeID // they count as alive, but cannot confirm a new entry soon
}

// Without returns how many voters can be relied on if some nodes are gone, and why they are no majority, or
// "". They count as one if no voter is known.
func (q Voters) Without(v *placement.View, gone func(*placement.Node) bool) (left int, why string) {
	var faults []string
	for _, id := range slices.Sorted(slices.Values(q.All)) {
		switch n := v.Node(id); {
		case n == nil || gone(n):
		case n.State != placement.NodeAlive:
			faults = append(faults, fmt.Sprintf("%s is %s", id, n.State))
		case n.Absent():
			faults = append(faults, inMaintenance(id))
		case slices.Contains(q.Late, id):
			faults = append(faults, fmt.Sprintf("%s is behind the leader or does not answer", id))
		default:
			left++
		}
	}
	need := len(q.All)/2 + 1
	switch {
	case left >= need || len(q.All) == 0:
		return left, ""
	case len(q.All) == 1:
		return left, "the only voter would be gone, and nothing can be changed without one"
	}
	const text = "%d of %d voters would be left, and %d are needed to change anything"
	return left, status.Because(fmt.Sprintf(text, left, len(q.All), need), faults)
}

// WithoutStopped is [Voters.Without] for a planned stop. Nodes in maintenance count as stopped, and the
// quorum is no reason against nodes that do not vote (docs/internals/rules.md#s26).
func (q Voters) WithoutStopped(v *placement.View, nodes ...placement.NodeID) (left int, why string) {
	stops := func(id placement.NodeID) bool { return slices.Contains(nodes, id) }
	left, why = q.Without(v, func(n *placement.Node) bool { return n.Absent() || stops(n.ID) })
	if !slices.ContainsFunc(q.All, stops) {
		return left, ""
	}
	return left, why
}
