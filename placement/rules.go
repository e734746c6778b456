package placement

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// Live reports whether h is a live copy of c (docs/internals/rules.md#s2): ready, not lost,
// confirmed by its node's current incarnation, with the current content, on a node that is
// alive.
func (v *View) Live(c *Chain, h *Holder) bool { return LiveOn(c, h, v.Node(h.Node)) }

// LiveOn is like [View.Live] for a caller that already has the holder's node. n is nil if
// the node is not a member.
func LiveOn(c *Chain, h *Holder, n *Node) bool {
	return h.Phase == Ready && !h.Lost && !h.Unconfirmed && n != nil && n.State == NodeAlive && h.SHA256 == c.SHA256()
}

// LiveCount returns the number of live copies of c.
func (v *View) LiveCount(c *Chain) int {
	live := 0
	for i := range c.Holders {
		if v.Live(c, &c.Holders[i]) {
			live++
		}
	}
	return live
}

// LiveSources returns the live copies of the chain in node order. except names a node to leave out.
func (v *View) LiveSources(c *Chain, except NodeID) []Source {
	var list []Source
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Node != except && v.Live(c, h) {
			at := v.Node(h.Node).Addresses
			list = append(list, Source{Node: h.Node, Address: at.Node, Service: at.Service})
		}
	}
	return list
}

// PullingCount returns the number of pulling holders that are not lost.
func (v *View) PullingCount(c *Chain) int {
	n := 0
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == Pulling && !h.Lost {
			n++
		}
	}
	return n
}

// Missing returns how many copies the chain lacks, or a negative number if it has too many
// (docs/internals/rules.md#s2, #s8).
//
// Pulling and ready copies count as present, unless they are lost or the victim of a move. That includes
// unconfirmed copies and those on suspect nodes, because a copy is replaced only once it is lost.
func (v *View) Missing(c *Chain) int {
	victim := NodeID("")
	if m := c.Rebalance(); m != nil && (m.Phase == MoveWaiting || m.Phase == MovePulling) {
		victim = m.From
	}
	missing := c.Spec.Desired
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Phase != Dropping && !h.Lost && h.Node != victim {
			missing--
		}
	}
	return missing
}

// MinReady returns how many live copies a voluntary drop of c must leave (invariant min-ready). The default
// is desired for place-first, and desired-1 but at least 1 for evict-first. A chain with content always
// keeps at least [Config.WriteCopiesFor] copies.
func (v *View) MinReady(c *Chain, mode SwapMode) int {
	n := c.StopFloor()
	if c.Spec.MinReady == 0 && mode == PlaceFirst {
		n = c.Spec.Desired
	}
	if c.Content != nil {
		n = max(n, v.Config.WriteCopiesFor(c.Spec))
	}
	return n
}

// MayDrop checks whether the copy on node may be dropped voluntarily (invariants never-last
// and min-ready). A copy that is not live may go if enough live ones remain. The owner's
// copy stays.
func (v *View) MayDrop(c *Chain, node NodeID, mode SwapMode) Verdict {
	left := v.liveCountWithout(c, node)
	if left < 1 {
		return Refuse(LastCopy, "chain %s would be left without a live copy", c.ID)
	}
	if v.LastWithData(c, node) {
		return Refuse(LastCopy, "only the runner of node %s has the data of chain %s; its other copies are empty",
			node, c.ID)
	}
	if v.hasDoubtedMembers(c) {
		return Refuse(LastCopy, "chain %s waits for a grant, and any copy may have its last writes", c.ID)
	}
	if want := v.MinReady(c, mode); left < want {
		return Refuse(BelowMinReady, "chain %s would be left with %d live copies, min_ready is %d", c.ID, left, want)
	}
	if v.Owns(c.ID, node) { // checked last: the scheduler answers this refusal with a hand-over
		return Refuse(OwnedCopy, "node %s owns chain %s and must hand it over first", node, c.ID)
	}
	return Verdict{}
}

// LastWithData reports whether the node's copy may be the only one with the chain's data. That is so if the
// chain has no content, the node has a ready copy in a custom runner, and no other runner has a live copy.
// Copies in the built-in store are then empty.
func (v *View) LastWithData(c *Chain, node NodeID) bool {
	if !v.lacksContent(c) || !v.Node(node).HasRunner() {
		return false
	}
	ready := false
	for i := range c.Holders {
		h := &c.Holders[i]
		if h.Node == node {
			ready = h.Phase == Ready
		} else if v.Live(c, h) && v.Node(h.Node).HasRunner() {
			return false
		}
	}
	return ready
}

// MayComplete checks whether a move whose target is ready may drop its victim. A drain also
// leaves at least as many live copies as desired, whatever min_ready allows.
func (v *View) MayComplete(c *Chain, m *Move) Verdict {
	if m.Cause == CauseDrain && v.FeatureLevel >= feature.Drains {
		victim, left := c.Holder(m.From), v.liveCountWithout(c, m.From)
		if victim != nil && v.Live(c, victim) && left < c.Spec.Desired {
			return Refuse(BelowMinReady, "chain %s would be left with %d live copies of %d", c.ID, left, c.Spec.Desired)
		}
	}
	return v.MayDrop(c, m.From, m.Mode)
}

// EligibleHolder reports whether node may keep its copy of c: it must be a member and satisfy the chain's
// required expressions. The result depends only on the state, so the state machine can check it. Cordoned
// and draining nodes are eligible holders.
func (v *View) EligibleHolder(c *Chain, node NodeID) (reason string, ok bool) {
	n := v.Node(node)
	if n == nil {
		return "the node is not a member", false
	}
	if why := v.whyAdapterMismatch(c, n); why != "" {
		return "the node " + why, false
	}
	if expr := n.unmetRequirement(c); expr != "" {
		return fmt.Sprintf("the node does not satisfy %q", expr), false
	}
	return "", true
}

// unmetRequirement returns the first required expression of c that the node does not
// satisfy, or "".
func (n *Node) unmetRequirement(c *Chain) string {
	for _, expr := range c.Spec.Require {
		if !n.Matches(expr) {
			return expr
		}
	}
	return ""
}

// EligibleTarget checks whether node may get a copy of c. The node must be alive, eligible
// and have room (docs/internals/rules.md#s10), satisfy the chain's requirements, not hold the chain
// in any phase, and not be backed off. Isolation depends on which copy leaves, so
// [View.MayIsolate] checks it.
func (v *View) EligibleTarget(c *Chain, node NodeID) Verdict {
	n := v.Node(node)
	switch o := v.targetBlocker(c, node, n); {
	case o.code == Accepted:
		return Verdict{}
	case o.code == OverCapacity && o.formatArg != "":
		return Refuse(OverCapacity, "node %s has %v of %v %s in use, the copy takes %v",
			node, v.Used(node).Get(o.formatArg), n.Resources.Get(o.formatArg), o.formatArg, c.Spec.Uses.Get(o.formatArg))
	case o.code == OverCapacity:
		u := v.Usage(node)
		return Refuse(OverCapacity, "node %s has %d of %d bytes used or reserved, the copy takes %d", node, u.UsedBytes+u.ReservedBytes, n.CapacityBytes, v.SizeOf(c))
	default:
		return Refuse(o.code, "node %s %s", node, o)
	}
}

// TargetCode returns the code of [View.EligibleTarget]. It does not allocate.
func (v *View) TargetCode(c *Chain, node NodeID) Code {
	return v.targetBlocker(c, node, v.Node(node)).code
}

// blocker is the reason why a node may not get a copy. Nodes with the same problem have equal blockers, so
// they can be counted. The message is format, with formatArg filled in if that is set.
type blocker struct {
	code              Code
	format, formatArg string
}

// String returns a phrase to follow the node's name, such as "is in maintenance".
func (h blocker) String() string {
	if h.formatArg == "" {
		return h.format
	}
	return fmt.Sprintf(h.format, h.formatArg)
}

// targetBlocker returns why node may not get a copy of c. n is nil if the node is not a member.
func (v *View) targetBlocker(c *Chain, node NodeID, n *Node) blocker {
	if n == nil {
		return blocker{UnknownNode, "is not a member", ""}
	}
	if c.Holder(node) != nil {
		return blocker{AlreadyHolder, "already holds chain %s", string(c.ID)}
	}
	if why := v.whyAdapterMismatch(c, n); why != "" {
		return blocker{IneligibleTarget, why, ""}
	}
	if h := n.anyChainBlocker(); h.code != Accepted {
		return h
	}
	if c.BackedOff(node, v.Now) {
		return blocker{Cooling, "failed, or gave up, chain %s a while ago", string(c.ID)}
	}
	if c.Spec.Acks != nil && v.Replication(c.ID).Retains(node) {
		return blocker{IneligibleTarget, "keeps another version; see: holdfast chain versions %s", string(c.ID)}
	}
	if slices.Contains(c.Foreign, node) && c.Spec.Acks != nil {
		return blocker{IneligibleTarget, "has the data of another chain %s, which an operator must purge", string(c.ID)}
	}
	if v.Occupied(c, n) {
		return blocker{IneligibleTarget, "has data of its own for chain %s, which an operator must adopt or purge", string(c.ID)}
	}
	if v.Unable(c, nil, n) != "" {
		return blocker{IneligibleTarget, UnableToCopy + " chain %s", string(c.ID)}
	}
	if expr := n.unmetRequirement(c); expr != "" {
		return blocker{IneligibleTarget, "does not satisfy %q", expr}
	}
	if u := v.Usage(node); n.CapacityBytes > 0 && u.UsedBytes+u.ReservedBytes+v.SizeOf(c) > n.CapacityBytes {
		return blocker{OverCapacity, "has no room for one more copy of the chain", ""}
	}
	if name := v.lackingResource(c, n); name != "" && n.Resources.Get(name) == 0 {
		return blocker{IneligibleTarget, "has no resource %s", name}
	} else if name != "" {
		return blocker{OverCapacity, "has too little %s left for one more copy of the chain", name}
	}
	return blocker{}
}

// Open reports whether the node may get copies at all. It does not check the node's
// capacity.
func (n *Node) Open() bool { return n.anyChainBlocker().code == Accepted }

// anyChainBlocker returns why the node may not get a copy of any chain.
func (n *Node) anyChainBlocker() blocker {
	switch {
	case n.Absent():
		return blocker{IneligibleTarget, "is in maintenance", ""}
	case n.State != NodeAlive:
		return blocker{IneligibleTarget, "is %s", string(n.State)}
	case n.Eligibility != Eligible:
		return blocker{IneligibleTarget, "is %s", string(n.Eligibility)}
	case !n.Inventoried:
		return blocker{IneligibleTarget, "has not reported its inventory yet", ""}
	case n.Weight == 0:
		return blocker{IneligibleTarget, "has weight 0", ""}
	case n.NoSpace:
		return blocker{IneligibleTarget, "has reached its disk reserve", ""}
	}
	return blocker{}
}

// CoolingUntil returns when the rebalancer may move c again, or [Never] if it has not been moved.
func (v *View) CoolingUntil(c *Chain) Time {
	return v.CoolingSince(c).Add(v.cooldownOf(c.Spec))
}

// CoolingSince returns when the chain's cooldown began. In a pool that the scorer places, the cooldown
// restarts when a hand-over between workers completes, just as it restarts for other chains when a move drops
// its victim.
func (v *View) CoolingSince(c *Chain) Time {
	if c.Spec.Pool != "" && v.Pool(c.Spec.Pool).Policy().Scored {
		if o := v.Owner(c.ID); !o.Vacant() && o.Moved {
			return max(c.LastRebalance, o.Since)
		}
	}
	return c.LastRebalance
}

func (v *View) cooldownOf(s *Spec) time.Duration {
	if s.Pool != "" {
		return v.PoolCooldown(s)
	}
	return v.Config.CooldownFor(s)
}

// Budget checks whether one more move fits the move budgets: the limits on open moves in the cluster, for the
// cause, and for each of the two nodes. from is "" for a repair.
func (v *View) Budget(cause Cause, from, to NodeID) Verdict {
	cfg, open := v.Config, v.OpenMoves
	switch {
	case open.Total >= cfg.MovesMax:
		return Refuse(BudgetCluster, "%d moves are open, moves_max is %d", open.Total, cfg.MovesMax)
	case cause == CauseBalance && open.Balance >= cfg.BalanceMovesMax:
		return Refuse(BudgetCluster, "%d balance moves are open, balance_moves_max is %d", open.Balance, cfg.BalanceMovesMax)
	case cause == CauseDrain && open.Drain >= cfg.DrainMovesMax:
		return Refuse(BudgetCluster, "%d drain moves are open, drain_moves_max is %d", open.Drain, cfg.DrainMovesMax)
	case from != "" && v.FeatureLevel >= feature.RepairReserve &&
		open.Total-open.Repair >= cfg.MovesMax-cfg.movesKeptForRepair():
		return Refuse(BudgetCluster, "%d moves are open besides repairs, for which %d of moves_max (%d) are reserved",
			open.Total-open.Repair, cfg.movesKeptForRepair(), cfg.MovesMax)
	}
	in := v.Usage(to)
	if from == "" {
		if in.RepairsIn >= cfg.RepairMovesInMax {
			return Refuse(BudgetNode, "node %s has %d open repairs in, repair_moves_in_max is %d", to, in.RepairsIn, cfg.RepairMovesInMax)
		}
		return Verdict{}
	}
	movesIn := cfg.NodeMovesInMax
	if cause == CauseDrain && v.FeatureLevel >= feature.Drains {
		movesIn++ // so that long balance moves do not keep a drain waiting
	}
	if in.MovesIn >= movesIn {
		return Refuse(BudgetNode, "node %s has %d open moves in, node_moves_in_max is %d", to, in.MovesIn, cfg.NodeMovesInMax)
	}
	if out := v.Usage(from).MovesOut; out >= cfg.NodeMovesOutMax {
		return Refuse(BudgetNode, "node %s has %d open moves out, node_moves_out_max is %d", from, out, cfg.NodeMovesOutMax)
	}
	return Verdict{}
}
