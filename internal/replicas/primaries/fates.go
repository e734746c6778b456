package primaries

import (
	"math"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Fates says what an operator's grant would do to the copies that may have writes which its primary lacks
// (docs/internals/rules.md#r10). The lists are sorted.
type Fates struct {
	Kept        []placement.NodeID // as a version, for Config.DeleteGrace
	Overwritten []placement.NodeID
	Unheard     []placement.NodeID // overwritten, unless the adapter there can set the copy aside
}

// FatesOf returns the preview of a grant of the vacant chain c to a node.
func FatesOf(
	v *placement.View, c *placement.Chain, to placement.NodeID, standings placement.Standings,
) Fates {
	r := v.Replication(c.ID)
	grant := placement.LossyGrant{Token: math.MaxUint64}
	if s := standings.Of(c.ID, to); s != nil && s.Sealed >= r.Seal {
		grant.From = s.Position
	}
	keeps := v.FeatureLevel >= placement.KeptDataLevel && v.Config.DeleteGrace > 0
	var f Fates
	for _, node := range Candidates(v, c, standings) {
		s := standings.Of(c.ID, node)
		sealed := s != nil && s.Sealed >= r.Seal
		// A first grant makes all seals members.
		member := r.Member(node) != nil || (len(r.Members) == 0 && sealed && s.Position != nil)
		switch {
		case node == to || (s == nil && ListsNoCopy(v, c, node)):
		case sealed && !grant.MayLack(s.Position):
		case sealed && !member && IsEmpty(c, node, standings):
		case keeps && (!member || (s != nil && s.SetsAside)):
			f.Kept = append(f.Kept, node)
		case keeps && s == nil:
			f.Unheard = append(f.Unheard, node)
		default:
			f.Overwritten = append(f.Overwritten, node)
		}
	}
	return f
}

// ListsNoCopy reports whether a node has listed its copies since a recovery, without one of c.
func ListsNoCopy(v *placement.View, c *placement.Chain, node placement.NodeID) bool {
	n := v.Node(node)
	doubted := v.Replication(c.ID).Doubted && v.FeatureLevel >= placement.KeptDataLevel
	return doubted && n != nil && n.State == placement.NodeAlive && n.Inventoried && c.Holder(node) == nil
}
