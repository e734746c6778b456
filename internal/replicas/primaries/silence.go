package primaries

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// MayForce refuses an operator's grant of the vacant chain c while its last primary may still serve
// (docs/internals/rules.md#r11). machinesOff says that the operator has turned off the machines that do not answer.
// As for [OperatorGrant], the code [placement.NotReady] says that waiting helps.
func MayForce(
	v *placement.View, c *placement.Chain, standings placement.Standings, now placement.Time, machinesOff bool,
) placement.Verdict {
	nodes := v.MayStillServe(c, standings)
	i := slices.IndexFunc(nodes, func(node placement.NodeID) bool {
		s := standings.Of(c.ID, node)
		return s.Fresh(now) && s.Renewing
	})
	switch {
	case i >= 0:
		return placement.Refuse(placement.NotReady,
			"node %s may have renewed the lease of the last primary of chain %s; try again in a few seconds",
			nodes[i], c.ID)
	case len(nodes) == 0 || machinesOff:
		return placement.Verdict{}
	}
	return placement.Refuse(placement.IneligibleTarget,
		"chain %s has on_silence continue, so its last primary may still serve among %s, which have not sealed; "+
			"turn those machines off, and then add --machines-off", c.ID, Names(nodes))
}

// Names returns the nodes as a list for people.
func Names(nodes []placement.NodeID) string {
	names := make([]string, len(nodes))
	for i, node := range nodes {
		names[i] = string(node)
	}
	return strings.Join(names, ", ")
}
