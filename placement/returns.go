package placement

import (
	"slices"
	"time"
)

// After balance has moved a copy off a node, it may not return the copy for ReturnCooldowns
// cooldowns: a load that comes and goes would drive it away again. The ban doubles each
// time that happens, up to ReturnDoublings times. Otherwise two chains would move forever
// if one wants to be with the other, and the other apart. A cooldown below ReturnUnit
// counts as ReturnUnit.
const (
	ReturnCooldowns = 10
	ReturnDoublings = 8
	ReturnUnit      = time.Second
)

// ReturnBan records that balance moved a copy off Node to the node Copy. The ban restarts
// when the victim begins to drop, like the cooldown (docs/internals/rules.md#s9). If Node and Copy
// are equal, the copy has returned, and Again says how often it had left before.
type ReturnBan struct {
	Node  NodeID
	Copy  NodeID
	At    Time
	Again uint8 // how often the copy had left Node and returned before
}

// ReturnsUntil returns when balance may move the copy of c on from back to node. It returns
// [Never] if there is no ban, or an operator has changed the node's weight or eligibility
// since.
func (v *View) ReturnsUntil(c *Chain, from, node NodeID) Time {
	for _, d := range c.ReturnBans {
		if d.Node != node || d.Copy != from {
			continue
		}
		if n := v.Node(node); n == nil || n.OperatorChangedAt <= d.At {
			return v.returnable(c, d)
		}
	}
	return Never
}

// MayReturn checks whether a ban stops balance from moving the copy of c on from to node.
func (v *View) MayReturn(c *Chain, from, node NodeID) Verdict {
	if until := v.ReturnsUntil(c, from, node); v.Now < until {
		return Refuse(Cooling, "balance took this copy of chain %s off node %s and does not bring it back for another %v", c.ID, node, until.Sub(v.Now))
	}
	return Verdict{}
}

// BanReturn records that balance moves the copy of c on from to another node now. It keeps
// the copy's other bans and removes expired ones.
func (v *View) BanReturn(c *Chain, from, to NodeID) {
	list := make([]ReturnBan, 0, len(c.ReturnBans)+1)
	add := func(d ReturnBan) {
		i := slices.IndexFunc(list, func(x ReturnBan) bool { return x.Node == d.Node && x.Copy == d.Copy })
		if i < 0 {
			list = append(list, d)
		} else {
			list[i].At, list[i].Again = max(list[i].At, d.At), max(list[i].Again, d.Again)
		}
	}
	left := ReturnBan{from, to, v.Now, 0}
	for _, d := range c.ReturnBans {
		if gone := d.Copy != to && c.Holder(d.Copy) == nil; gone || v.Now >= d.At.Add(4*v.banDuration(c, d)) {
			continue
		}
		add(d)
		switch {
		case d.Copy != from:
		case d.Node == from:
			left.Again = min(d.Again+1, ReturnDoublings)
		case d.Node == to:
			add(ReturnBan{to, to, v.Now, d.Again})
		default:
			add(ReturnBan{d.Node, to, d.At, d.Again})
		}
	}
	add(left)
	c.ReturnBans = list
}

func (v *View) returnable(c *Chain, d ReturnBan) Time { return d.At.Add(v.banDuration(c, d)) }

// banDuration returns how long a ban lasts. Its record is kept four times as long, so that
// a returned copy that leaves again is recognized.
func (v *View) banDuration(c *Chain, d ReturnBan) time.Duration {
	const longest = ReturnCooldowns * DurationMax // more would overflow
	first := ReturnCooldowns * max(v.Config.CooldownFor(c.Spec), ReturnUnit)
	return min(first, longest>>d.Again) << d.Again
}
