package placement

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// This file has the rules for databases with on_silence: continue (docs/internals/rules.md#r11). While the
// leader is unreachable, the replicas of such a database renew the primary's lease. That is called a direct
// renewal.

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

// Continues reports whether the spec lets a database's primary keep serving while the leader is
// unreachable.
func (s *Spec) Continues() bool {
	return s.OnSilence == SilenceContinue && s.Acks != nil && *s.Acks > 0
}

// MayContinue reports whether replicas may renew the lease of the database's present or last primary. r may be
// nil.
func (r *Replication) MayContinue(s *Spec) bool {
	return r != nil && (r.DirectTTL > 0 || (r.Doubted && s.Continues()))
}

// hasStoppedRenewing reports whether a status report shows that the copy has sealed, and that every lease
// renewal it gave to a former primary has expired. s may be nil.
func (r *Replication) hasStoppedRenewing(s *Standing) bool {
	return s != nil && s.Sealed >= r.Seal && !s.Renewing
}

// primaryHasSealed reports whether the last primary has stopped, so that renewals of its lease no longer
// matter. Its report must have a position. A report without one may come from an empty machine that has taken
// the node's name, while the real primary still runs.
func (r *Replication) primaryHasSealed(chain ChainID, standings Standings) bool {
	s := standings.Of(chain, r.Primary)
	return !r.Doubted && r.hasStoppedRenewing(s) && s.Position != nil
}

// MayStillServe checks whether a database's last primary may still be serving, although the state lists no
// primary. That is possible while replicas renew its lease. It returns the nodes that may be involved,
// sorted, or nil if they cannot make up that primary and Acks replicas.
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
		return hasNoCopy || r.hasStoppedRenewing(standings.Of(c.ID, id))
	})
	if len(nodes) <= r.Acks || (!r.Doubted && !slices.Contains(nodes, r.Primary)) {
		return nil
	}
	return nodes
}
