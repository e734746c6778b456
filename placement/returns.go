package placement

import (
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// After balance has moved a copy off a node, it may not return the copy for ReturnCooldowns
// cooldowns by default: a load that comes and goes would drive it away again. The ban doubles
// each time that happens, up to ReturnDoublings times. Otherwise two chains would move forever
// if one wants to be with the other, and the other apart. A cooldown below ReturnUnit
// counts as ReturnUnit.
const (
	ReturnCooldowns = 10
	ReturnDoublings = 8
	ReturnUnit      = time.Second
)

// ReturnBanLevel is the feature level from which Config.ReturnBanCooldowns can be set.
const ReturnBanLevel = feature.ReturnBan

// BanLength is the length of a first return ban, in cooldowns: 1..100, or [NoReturnBan]. Zero means
// [ReturnCooldowns] in the state, and "as before" in a change of the configuration.
type BanLength int

// NoReturnBan lets a copy return as soon as its cooldown has ended.
const NoReturnBan BanLength = -1

const banLengthMax = 100

// ParseBanLength reads a number of cooldowns as users write it: 0 turns the ban off.
func ParseBanLength(text string) (BanLength, error) {
	n, err := strconv.Atoi(text)
	switch {
	case err != nil || n < 0 || n > banLengthMax:
		return 0, FieldErrorf("return_ban_cooldowns", "%.20s is not a whole number within 0..%d", text, banLengthMax)
	case n == 0:
		return NoReturnBan, nil
	}
	return BanLength(n), nil
}

// Cooldowns returns the number of cooldowns, or 0 if the ban is off.
func (b BanLength) Cooldowns() int {
	if b == 0 {
		return ReturnCooldowns
	}
	return max(0, int(b))
}

// String returns what [ParseBanLength] reads.
func (b BanLength) String() string { return strconv.Itoa(b.Cooldowns()) }

func (b BanLength) validate() error {
	if b < NoReturnBan || b > banLengthMax {
		return FieldErrorf("return_ban_cooldowns", "%d is not within 0..%d", int(b), banLengthMax)
	}
	return nil
}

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
	remembered := max(v.Config.ReturnBanCooldowns.Cooldowns(), ReturnCooldowns)
	left := ReturnBan{from, to, v.Now, 0}
	for _, d := range c.ReturnBans {
		held := c.Holder(d.Copy) != nil || (c.Spec.Pool != "" && d.Copy == from)
		gone := d.Copy != to && !held
		if gone || v.Now >= d.At.Add(4*v.banDuration(c, d, remembered)) {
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

func (v *View) returnable(c *Chain, d ReturnBan) Time {
	return d.At.Add(v.banDuration(c, d, v.Config.ReturnBanCooldowns.Cooldowns()))
}

// banDuration returns how long a ban lasts. Its record is kept four times as long, so that
// a returned copy that leaves again is recognized. A short ban does not shorten that: swaps
// rely on the records to come to an end.
func (v *View) banDuration(c *Chain, d ReturnBan, cooldowns int) time.Duration {
	const longest = ReturnCooldowns * DurationMax // more would overflow
	first := time.Duration(cooldowns) * max(v.cooldownOf(c.Spec), ReturnUnit)
	return min(first, longest>>d.Again) << d.Again
}
