package status

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/text/plural"
	"github.com/holdfast-cluster/holdfast/placement"
)

// chainsNamed limits the chains in a warning. Their machines are all named.
const chainsNamed = 3

// MayServe returns the machines that may go on serving a chain without hearing from the cluster
// (docs/internals/rules.md#r11), sorted. Without standings, no machine is known to hear it.
func (k Known) MayServe(v *placement.View, id placement.ChainID) []placement.NodeID {
	c := v.Chain(id)
	r := v.Replication(id)
	switch {
	case c == nil || !r.MayContinue(c.Spec):
		return nil
	case v.Owner(id).Vacant():
		return v.MayStillServe(c, k.Standings)
	}
	unheard := slices.DeleteFunc(r.Asked(c), func(node placement.NodeID) bool {
		return k.Standings.Of(id, node).Fresh(k.Now)
	})
	if len(unheard) <= r.Acks || !slices.Contains(unheard, r.Primary) {
		return nil
	}
	return unheard
}

// StillServing returns a warning that names the machines which may go on serving any of the chains, or "".
func (k Known) StillServing(v *placement.View, chains []placement.ChainID) string {
	var machines []placement.NodeID
	var served []string
	for _, id := range chains {
		if nodes := k.MayServe(v, id); len(nodes) > 0 {
			machines = append(machines, nodes...)
			served = append(served, string(id))
		}
	}
	if len(served) == 0 {
		return ""
	}
	slices.Sort(machines)
	named := strings.Join(served[:min(len(served), chainsNamed)], ", ")
	if more := len(served) - chainsNamed; more > 0 {
		named += fmt.Sprintf(" and %d more", more)
	}
	return fmt.Sprintf("with on_silence continue, the machines %s may still serve %s %s; "+
		"turn off those that the cluster does not reach",
		primaries.Names(slices.Compact(machines)), plural.Form(len(served), "chain", "chains"), named)
}

// stillServing returns the part of [Chain.Risk] about the last primary.
func (c *Chain) stillServing() string {
	nodes := c.view.MayStillServe(c.Chain, c.known.Standings)
	if len(nodes) == 0 {
		return ""
	}
	return fmt.Sprintf("; its last primary may still serve among %s, so turn those off and add --machines-off",
		primaries.Names(nodes))
}
