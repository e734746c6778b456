package steps

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file protects a copy from a primary whose data went back in time (docs/internals/rules.md#r12).

// isAboveCeiling reports whether the copy has writes that a primary has lost. It then stays sealed until the next
// grant, which makes it the primary or leaves it behind.
func (c *Copy) isAboveCeiling() bool {
	return c.listed && c.stated.Role == holder.RoleSealed && c.owner.Replication.Exceeded(c.node, c.state.Position) != nil
}

// mayBeAboveCeiling is isAboveCeiling, but also holds for a copy that has yet to tell its position.
func (c *Copy) mayBeAboveCeiling() bool {
	switch {
	case !c.listed || !c.exists || c.fresh || c.last.Role == holder.RoleDropped:
		return false
	case c.stated.Role == holder.RoleSealed && c.state.Role == holder.RoleSealed:
		return c.isAboveCeiling()
	}
	return !c.failsFor(failedAfter) && slices.ContainsFunc(c.owner.Replication.Ceilings, func(x placement.Ceiling) bool {
		return c.followed <= x.Token && slices.Contains(x.Nodes, c.node)
	})
}

// isUnwritten reports whether the copy has led under the token of its position, and no client has written then.
func (c *Copy) isUnwritten() bool {
	at := c.state.Position
	if at == nil || at.Token == 0 || at.Token != c.firstWrite.Token {
		return false
	}
	return c.served != at.Token || *at == c.firstWrite
}
