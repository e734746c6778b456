package placement

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// This file has the rules for chains with acks that serve without the leader (docs/internals/rules.md#r11).

// ContinuingLevel is the feature level of [Spec].OnSilence.
const ContinuingLevel = feature.Continuing

func (s *Spec) checkOnSilence() error {
	switch {
	case s.OnSilence == "":
		return nil
	case s.OnSilence != SilenceContinue:
		return FieldErrorf("on_silence", "%.40q is none of stop, continue", s.OnSilence)
	case s.Pool != "":
		return FieldErrorf("on_silence", "a chain of a pool has that of its pool; leave it out")
	case s.Acks == nil || *s.Acks == 0:
		return FieldErrorf("on_silence", "continue needs acks of 1 or more, because replicas renew the primary's lease")
	}
	return nil
}

// Continues reports whether the primary of a chain with this spec goes on without the leader.
func (s *Spec) Continues() bool {
	return s.OnSilence == SilenceContinue && s.Acks != nil && *s.Acks > 0
}

// MayContinue reports whether the present or last primary of a chain with that spec may get direct renewals.
// r may be nil.
func (r *Replication) MayContinue(s *Spec) bool {
	return r != nil && (r.DirectTTL > 0 || (r.Doubted && s.Continues()))
}

// isQuiet reports whether the copy with the standing s, which may be nil, keeps no ended token alive.
func (r *Replication) isQuiet(s *Standing) bool { return s != nil && s.Sealed >= r.Seal && !s.Renewing }

// primaryHasSealed reports whether the last primary has stopped, so that renewals of its lease do not matter.
// A copy without a position may be on another machine that has taken its name.
func (r *Replication) primaryHasSealed(chain ChainID, standings Standings) bool {
	s := standings.Of(chain, r.Primary)
	return !r.Doubted && r.isQuiet(s) && s.Position != nil
}

// MayStillServe returns the nodes that may keep the last primary of the vacant chain c serving, sorted. It
// returns none if too few are left for a primary with its replicas.
func (v *View) MayStillServe(c *Chain, standings Standings) []NodeID {
	r := v.Replication(c.ID)
	if !r.MayContinue(c.Spec) {
		return nil
	}
	nodes := r.Asked(c)
	if r.Doubted { // lost entries may have moved the chain to any node that has not listed its copies
		v.Nodes.Ascend("", func(id NodeID, n *Node) bool {
			if n.HasAdapter() && (!n.Inventoried || c.Holder(id) != nil) {
				nodes = append(nodes, id)
			}
			return true
		})
		slices.Sort(nodes)
		nodes = slices.Compact(nodes)
	}
	nodes = slices.DeleteFunc(nodes, func(id NodeID) bool {
		n := v.Node(id)
		hasNoCopy := r.Doubted && n != nil && n.State == NodeAlive && n.Inventoried && c.Holder(id) == nil
		return hasNoCopy || r.isQuiet(standings.Of(c.ID, id))
	})
	if len(nodes) <= r.Acks || (!r.Doubted && !slices.Contains(nodes, r.Primary)) {
		return nil
	}
	return nodes
}
