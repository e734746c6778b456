package steps

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/erasure"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file keeps the data of deleted chains, and what an operator's grant leaves behind
// (docs/internals/rules.md#r10).

// PortOf returns the label from which adapters take the port of a chain's servers, or "".
func PortOf(spec *placement.Spec) string {
	port, _ := spec.Labels.Get("port")
	return port
}

// keptStep returns the step for a copy that is kept as a version, if it needs one. s seals it.
func (c *Copy) keptStep(s holder.Step) (_ holder.Step, ok bool) {
	if c.features.Stop {
		s.Role = holder.RoleStopped
		return s, c.exists && c.current && !c.isStopped()
	}
	// The chain may have been deleted while no process ran. Other versions must not take its port.
	needed := c.last.Role != "" || (c.current && c.kept.State == fsm.VersionDeleted)
	return s, c.exists && needed && !c.isSealed()
}

func (c *Copy) isStopped() bool { return c.err == nil && c.last.Role == holder.RoleStopped }

// makeWay holds back the new copy c until no other has its name or port. A kept one that cannot be
// stopped is dropped.
func (s *Set) makeWay(c *Copy) {
	for _, x := range s.copies {
		switch {
		case !x.exists:
		case x.drop && x.Chain == c.Chain:
			c.runs = false
		case x.kept != nil && x.obstructs(c):
			x.drop = erasure.Allowed(erasure.Facts{Guarded: s.view.RestoreGuard != nil, Released: !s.Features.Stop})
			c.runs = false
		}
	}
}

// obstructs reports whether the server of the kept copy c may be in the way of a new copy.
func (c *Copy) obstructs(next *Copy) bool {
	return !c.isStopped() && clashes(c.Chain, c.kept, next.Chain, next.chain.Spec)
}

// clashes reports whether a version of the chain "of" has the port or the name of another chain's servers.
func clashes(of placement.ChainID, kept *fsm.Version, id placement.ChainID, spec *placement.Spec) bool {
	port := PortOf(kept.Spec)
	return (port != "" && port == PortOf(spec)) || (of == id && kept.State == fsm.VersionDeleted)
}

// GivingWay returns the chains whose kept data is erased where a chain with this id and spec gets a new copy,
// unless the adapter can stop servers.
func GivingWay(v *fsm.View, id placement.ChainID, spec *placement.Spec) (chains []placement.ChainID) {
	if spec.Acks == nil {
		return nil
	}
	v.Nodes.Ascend("", func(node placement.NodeID, n *placement.Node) bool {
		if n.HasAdapter() {
			chains = append(chains, v.KeptOn(node)...)
		}
		return true
	})
	slices.Sort(chains)
	return slices.DeleteFunc(slices.Compact(chains), func(of placement.ChainID) bool {
		return !slices.ContainsFunc(v.Versions(of), func(kept fsm.Version) bool {
			return kept.Data != "" && kept.Spec != nil && len(kept.Copies) > 0 && clashes(of, &kept, id, spec)
		})
	})
}

// lossyGrant returns the chain's last lossy grant if the copy may have data from before it, and else nil.
func (c *Copy) lossyGrant() *placement.LossyGrant {
	if !c.listed || !c.exists || (!c.found && c.followed == 0) {
		return nil
	}
	g := c.owner.Replication.Lossy
	if g == nil || c.followed >= g.Token || c.hasAside {
		return nil
	}
	if c.isMember() && !slices.Contains(g.Unchecked, c.node) {
		return nil
	}
	return g
}

// hasSetAside reports whether the node has the copy that was set aside, or still has the order to delete it. That order
// would also erase another copy that took the ID.
func (s *Set) hasSetAside(aside holder.Replica) bool {
	_, found := s.find(aside)
	return found || s.view.ReleasedData(s.node, aside.Chain, aside.ID)
}

// mayDrop reports whether the copy is to be dropped, and known to be nothing that a grant has left behind.
func (c *Copy) mayDrop() bool {
	g := c.lossyGrant()
	return c.drop && !c.mayBeAboveCeiling() && (g == nil || (c.isSealed() && !g.Follows(c.state.Position)))
}

// isLeftBehind reports whether the copy must be kept before it is dropped or refilled. While no other
// node leads, it stays as it is, because it may be the next primary.
func (c *Copy) isLeftBehind() bool {
	g := c.lossyGrant()
	switch {
	case g == nil || !c.otherLeads() || c.isAboveCeiling():
		return false
	case !c.isSealed():
		return c.drop && c.failsFor(failedAfter)
	case c.drop:
		return g.Follows(c.state.Position)
	}
	return g.MayLack(c.state.Position)
}

// asideID returns the ID under which the copy must be set aside now, or "". A step that has failed may have
// had its effect, so it is repeated until it succeeds.
func (c *Copy) asideID() string {
	switch {
	case !c.features.SetsAside() || c.deleted:
		return ""
	case c.err != nil && c.last.Aside != "":
		return c.last.Aside
	case c.isLeftBehind():
		return c.owner.Replication.Lossy.AsideID()
	}
	return ""
}

// staysBehind reports whether the copy is left behind, and must be kept in place. A member is refilled
// instead (docs/internals/rules.md#r6).
func (c *Copy) staysBehind() bool {
	return !c.features.SetsAside() && !c.isMember() && c.isLeftBehind()
}

// checked returns the token of the last lossy grant if refilling the copy loses nothing, and else 0.
func (c *Copy) checked() placement.Token {
	g := c.owner.Replication.Lossy
	if g == nil || (c.lossyGrant() != nil && (!c.isSealed() || g.MayLack(c.state.Position))) {
		return 0
	}
	return g.Token
}

// addAsides adds the copies that steps have set aside. If the chain's data is deleted before such a step has
// succeeded, it is unknown which of the two IDs the data has. So both are dropped.
func (s *Set) addAsides() {
	var made, deleted []holder.Replica
	for _, c := range s.copies {
		switch {
		case c.setAside != "":
			made = append(made, holder.Replica{Chain: c.Chain, ID: c.setAside})
		case c.triedAside != "" && c.deleted && !c.exists:
			deleted = append(deleted, holder.Replica{Chain: c.Chain, ID: c.triedAside})
		default:
			continue
		}
		c.setAside = ""
		c.triedAside = ""
	}
	for _, r := range made {
		s.add(r).history = history{exists: true, found: true}
	}
	for _, r := range deleted {
		if _, known := s.find(r); !known { // after a revert to that ID, it is the chain's copy
			s.add(r).history = history{exists: true, found: true, deleted: true}
		}
	}
}

// hasKept reports whether the node has every copy that the state believes it to keep.
func (s *Set) hasKept() bool {
	for _, k := range s.tasks.Keep {
		is := func(c *Copy) bool { return c.exists && c.kept != nil && c.kept.SHA256 == k.SHA256 }
		isData := func(v fsm.Version) bool { return v.SHA256 == k.SHA256 && v.Data != "" }
		if !slices.ContainsFunc(s.named(k.Chain), is) && slices.ContainsFunc(s.view.Versions(k.Chain), isData) {
			return false
		}
	}
	return true
}
