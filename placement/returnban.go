package placement

import (
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// After the rebalancer has moved a copy off a node, a return ban keeps it from moving the copy back, by
// default for ReturnCooldowns cooldowns. Without the ban, a load that comes and goes on node A would send the
// copy to node B and back again and again.
//
// The ban doubles each time the copy returns and has to leave again, up to ReturnDoublings times. Otherwise
// two chains would chase each other at a steady rate if one wants to share a node and the other wants to be
// apart. A cooldown below ReturnUnit counts as ReturnUnit.
const (
	ReturnCooldowns = 10
	ReturnDoublings = 8
	ReturnUnit      = time.Second
)

// ReturnBanLevel is the feature level from which Config.ReturnBanCooldowns can be set.
const ReturnBanLevel = feature.ReturnBan

// BanLength is the length of a first return ban, in cooldowns: 1..100, or [NoReturnBan]. In the state, zero
// means [ReturnCooldowns]. In a configuration update, zero keeps the current value.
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

// ReturnBan keeps the rebalancer from moving a copy back to a node that it has left. Like the cooldown, the
// ban restarts when the victim begins to drop (docs/internals/rules.md#s9).
//
// A record with Node == Copy bans nothing. It remembers that the copy has returned, so that its next ban is
// longer.
type ReturnBan struct {
	Node  NodeID // the node that the copy left
	Copy  NodeID // the node to which the copy has moved
	At    Time
	Again uint8 // how often the copy had left Node and returned before
}

// ReturnsUntil returns the end of the return ban that keeps a copy from moving back to node. from is the
// copy's present holder. It returns [Never] if there is no such ban, or if an operator has changed the node's
// weight or eligibility since the ban began.
func (v *View) ReturnsUntil(c *Chain, from, node NodeID) Time {
	for _, ban := range c.ReturnBans {
		if ban.Node != node || ban.Copy != from {
			continue
		}
		if n := v.Node(node); n == nil || n.OperatorChangedAt <= ban.At {
			return v.banEnd(c, ban)
		}
	}
	return Never
}

// MayReturn refuses a balance move back to node while a return ban applies. from is the copy's present holder.
func (v *View) MayReturn(c *Chain, from, node NodeID) Verdict {
	if until := v.ReturnsUntil(c, from, node); v.Now < until {
		return Refuse(Cooling, "balance took this copy of chain %s off node %s and does not bring it back for another %v", c.ID, node, until.Sub(v.Now))
	}
	return Verdict{}
}

// BanReturn adds a return ban to the chain for a balance move between the two nodes. The copy's earlier bans
// follow it to the target, and records that are no longer needed are removed.
func (v *View) BanReturn(c *Chain, from, to NodeID) {
	list := make([]ReturnBan, 0, len(c.ReturnBans)+1)
	add := func(ban ReturnBan) {
		i := slices.IndexFunc(list, func(x ReturnBan) bool { return x.Node == ban.Node && x.Copy == ban.Copy })
		if i < 0 {
			list = append(list, ban)
		} else {
			list[i].At, list[i].Again = max(list[i].At, ban.At), max(list[i].Again, ban.Again)
		}
	}
	remembered := max(v.Config.ReturnBanCooldowns.Cooldowns(), ReturnCooldowns)
	newBan := ReturnBan{from, to, v.Now, 0}
	for _, ban := range c.ReturnBans {
		held := c.Holder(ban.Copy) != nil || (c.Spec.Pool != "" && ban.Copy == from)
		gone := ban.Copy != to && !held
		if gone || v.Now >= ban.At.Add(4*v.banDuration(c, ban, remembered)) {
			continue
		}
		add(ban)
		switch {
		case ban.Copy != from:
		case ban.Node == from:
			newBan.Again = min(ban.Again+1, ReturnDoublings)
		case ban.Node == to:
			add(ReturnBan{to, to, v.Now, ban.Again})
		default:
			add(ReturnBan{ban.Node, to, ban.At, ban.Again})
		}
	}
	add(newBan)
	c.ReturnBans = list
}

func (v *View) banEnd(c *Chain, ban ReturnBan) Time {
	return ban.At.Add(v.banDuration(c, ban, v.Config.ReturnBanCooldowns.Cooldowns()))
}

// banDuration returns how long a ban lasts: the given number of cooldowns, doubled for each earlier return.
//
// BanReturn keeps a ban's record for four times this duration, to recognize a copy that returns and leaves
// again. It passes at least the default number of cooldowns, because the scheduler needs the records to
// stop swapping copies even if bans are configured to be short.
func (v *View) banDuration(c *Chain, ban ReturnBan, cooldowns int) time.Duration {
	const longest = ReturnCooldowns * DurationMax // more would overflow
	first := time.Duration(cooldowns) * max(v.cooldownOf(c.Spec), ReturnUnit)
	return min(first, longest>>ban.Again) << ban.Again
}
