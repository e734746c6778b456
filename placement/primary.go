package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"
	"time"
)

// Fresh reports whether the node has confirmed this status report to the leader within [LagSmall]. Nodes
// confirm their reports twice a second. s may be nil.
func (s *Standing) Fresh(now Time) bool { return s != nil && now.Sub(s.Heard) <= LagSmall }

// Seals returns the seals (see [Seal]) that have been reported for a database without a primary, sorted by
// node. Only the nodes of [Replication.Asked] count. A seal stays valid when its node fails.
func (v *View) Seals(c *Chain, standings Standings) []Seal {
	r := v.Replication(c.ID)
	var seals []Seal
	for _, node := range r.Asked(c) {
		s := standings.Of(c.ID, node)
		if s != nil && s.Sealed >= r.Seal && s.Position != nil && (!s.Renewing || r.primaryHasSealed(c.ID, standings)) {
			seals = append(seals, Seal{Node: node, Address: s.Address, Position: *s.Position})
		}
	}
	return seals
}

// Asked returns the nodes whose seals count in choosing a primary, sorted: the database's members or, before
// its first primary, the holders that are neither lost nor dropping. r may be nil.
func (r *Replication) Asked(c *Chain) []NodeID {
	if r == nil {
		return nil
	}
	var nodes []NodeID
	for _, m := range r.Members {
		nodes = append(nodes, m.Node)
	}
	for i := range c.Holders {
		if node := c.Holders[i].Node; len(r.Members) == 0 && c.Wanted(node) {
			nodes = append(nodes, node)
		}
	}
	slices.Sort(nodes)
	return nodes
}

// NextPrimary returns the seal of the best new primary for a database that has none, or nil
// (docs/internals/rules.md#r2). The candidates are the copies that pass [Replication.MayLead]. It prefers a
// node that has not given the chain up lately, then the highest position, then the intended successor, and
// then ranks as [View.NextOwner] does. The callback returns how much a node would own with this chain, or
// -1 if the node cannot become an owner now.
func (v *View) NextPrimary(c *Chain, seals []Seal, owned func(*Node) int) *Seal {
	o := v.Owner(c.ID)
	var best *Seal
	var bestRank ownerRank
	allHaveCapacity := true // load capacities can be compared only if all candidates have one
	for i := range seals {
		if n := v.Node(seals[i].Node); n != nil && n.LoadCapacity == 0 {
			allHaveCapacity = false
		}
	}
	for i := range seals {
		s, n := &seals[i], v.Node(seals[i].Node)
		if !n.HasAdapter() || n.State != NodeAlive || !o.Replication.MayLead(s.Node, seals) {
			continue
		}
		count := owned(n)
		if count < 0 {
			continue
		}
		rank := v.ownerRank(c, o, n)
		rank.isLeaving = rank.isLeaving || !c.Wanted(n.ID)
		rank.load = float64(count) / max(n.Weight.Float(), 1e-6)
		if allHaveCapacity {
			rank.load /= float64(n.LoadCapacity)
		}
		if best != nil {
			order := cmp.Or(cmp.Compare(bestRank.timesGivenUp, rank.timesGivenUp), s.Position.Compare(best.Position))
			if order < 0 || order == 0 && s.Node != o.To && (best.Node == o.To || !rank.isBetterThan(bestRank)) {
				continue
			}
		}
		best, bestRank = s, rank
	}
	return best
}

// MaySucceed checks whether the node's replica can take over from the primary in a hand-over
// (docs/internals/rules.md#r5). The replica must be a member, follow the primary, and lag by at most
// [LagSmall]. Stale status reports are ignored. On success, MaySucceed also returns the lag. It does not
// repeat the checks of [View.MayOwn], and accepts every node if the chain is not a database. now is the
// leader's cluster time.
func (v *View) MaySucceed(c *Chain, node NodeID, standings Standings, now Time) (time.Duration, Verdict) {
	r, o := v.Replication(c.ID), v.Owner(c.ID)
	if r == nil {
		return 0, Verdict{}
	}
	unfit := func(why string) (time.Duration, Verdict) {
		return 0, Refuse(IneligibleTarget, "node %s cannot take over chain %s: %s", node, c.ID, why)
	}
	primary, replica := standings.Of(c.ID, o.Node), standings.Of(c.ID, node)
	i := -1
	if primary.Fresh(now) {
		i = slices.IndexFunc(primary.Lags, func(l Lag) bool { return l.Node == node })
	}
	switch {
	case o.Vacant():
		return 0, Refuse(NoOwner, "chain %s has no owner", c.ID)
	case node == o.Node:
		return 0, Refuse(StaleDecision, "node %s owns chain %s already", node, c.ID)
	case r.Member(node) == nil:
		return unfit("its copy is not a member")
	case i >= 0 && primary.Lags[i].Time > LagSmall:
		return unfit(fmt.Sprintf("it lags by %v, and at most %v is allowed", primary.Lags[i].Time.Round(100*time.Millisecond), LagSmall))
	case !replica.Fresh(now):
		return unfit("it has not reported its position lately")
	case replica.Error != "":
		return unfit("its step fails: " + replica.Error)
	case replica.Position == nil:
		return unfit("it has lost its data, and is not full again")
	case !primary.Fresh(now) || primary.Leads != o.Token || primary.Error != "":
		return unfit(fmt.Sprintf("the primary on node %s has not reported its lag lately", o.Node))
	case i < 0:
		return unfit("it is not connected to the primary")
	case replica.Position.Token != o.Token:
		return unfit("it does not have the primary's first write yet")
	}
	if why := replica.Vitals.whyCannotTakeOver(&primary.Vitals); why != "" {
		return unfit(why)
	}
	return primary.Lags[i].Time, Verdict{}
}

// WhyNoPrimary is [View.WhyVacant] for a database. It names the nodes whose seals are missing, and why. If
// waiting cannot help, it names the command that an operator must run (docs/internals/rules.md#r7). now is the
// leader's cluster time. If standings is nil, the answer rests on the replicated state alone, and now is
// ignored.
func (v *View) WhyNoPrimary(c *Chain, standings Standings, now Time) string {
	r := v.Replication(c.ID)
	if r == nil {
		return v.WhyVacant(c)
	}
	command := fmt.Sprintf("run: holdfast chain grant %s --allow-data-loss --reason TEXT", c.ID)
	if r.Doubted {
		return "its members may be outdated after a recovery or a restore; " + command
	}
	seals, asked := v.Seals(c, standings), r.Asked(c)
	var proven, missing []string
	possible := slices.Clone(seals) // the best case: each node that can still seal does, and has every write
	var candidates []NodeID         // nodes that may yet become the primary if the leader waits
	for _, node := range asked {
		sealed := slices.ContainsFunc(seals, func(s Seal) bool { return s.Node == node })
		why, final := v.whyCannotSealOrLead(node, standings.Of(c.ID, node), r.Seal, now)
		// With acks 0, the leader eventually accepts any sealed copy that is not empty as the primary.
		suffices := r.Acks == 0 && len(r.Members) > 0 && sealed && *standings.Of(c.ID, node).Position != Position{}
		if !final {
			candidates = append(candidates, node)
		}
		switch {
		case (suffices || r.MayLead(node, seals)) && why == "":
			return "a new owner is being chosen"
		case suffices || r.MayLead(node, seals):
			proven = append(proven, fmt.Sprintf("%s (%s)", node, why))
		case sealed:
		case standings == nil && v.Node(node) != nil && v.Node(node).State == NodeAlive:
			missing = append(missing, string(node))
		default:
			missing = append(missing, fmt.Sprintf("%s (%s)", node, cmp.Or(why, "has not sealed yet")))
		}
		if !sealed && !final {
			possible = append(possible, Seal{Node: node, Position: Position{Token: r.Seal + 1}})
		}
	}
	list := strings.Join(slices.Concat(missing, proven), ", ")
	switch {
	case len(r.Members) == 0 && slices.ContainsFunc(seals, func(s Seal) bool { return s.Position != Position{} }):
		return "it has had no primary, but a copy is not empty; " + command
	case len(r.Members) == 0 && len(asked) <= r.Acks:
		return fmt.Sprintf("its first primary needs copies on nodes with an adapter: it has %d of %d", len(asked), r.Acks+1)
	case len(r.Members) == 0:
		return "its first primary waits for the seal of " + list
	case !slices.ContainsFunc(possible, func(s Seal) bool {
		return slices.Contains(candidates, s.Node) && (r.MayLead(s.Node, possible) || r.Acks == 0 && s.Position != Position{})
	}):
		return fmt.Sprintf("too few copies can seal: %s; %s", list, command)
	case len(missing) == 0:
		return "it waits for a copy that has every confirmed write: " + list
	}
	return "it waits for the seal of " + list
}

// whyCannotSealOrLead returns why a node cannot seal or become the primary now, or "". s is the node's status report,
// and may be nil. final says that waiting does not help.
func (v *View) whyCannotSealOrLead(node NodeID, s *Standing, seal Token, now Time) (why string, final bool) {
	switch n := v.Node(node); {
	case n == nil || n.State == NodeLeft:
		return "has left the cluster", true
	case s != nil && s.Sealed >= seal && s.HasUnprovenData():
		return "has only unproven data", true
	case s != nil && s.Sealed >= seal && s.Position == nil:
		return "has lost its data", true
	case n.State == NodeSick:
		return "is sick", false
	case n.State != NodeAlive || s != nil && !s.Fresh(now):
		return "unreachable", false
	case !n.HasAdapter():
		return "runs no adapter", false
	case s != nil && s.Error != "":
		return "its step fails: " + s.Error, false
	case s != nil && s.Renewing:
		return "may have renewed the last primary's lease, which must run out", false
	}
	return "", false
}
