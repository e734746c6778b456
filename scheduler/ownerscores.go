package scheduler

import (
	"fmt"
	"iter"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerScoreFunc is the type of [placement.View.OwnerScore].
type ownerScoreFunc = func(*placement.Chain, *placement.Node) (placement.Score, bool)

// WithOwnerScores returns in.View with the [placement.View.OwnerScore] of in.Scorer, for [Owners] and [NextOwner].
func WithOwnerScores(in Input) *placement.View {
	v := *in.View
	switch {
	case in.Scorer == nil || !v.NodesOwn():
	case in.Scorer.Traits().Name == builtIn: // that needs no pass
		pushed := scoring.PushedIn(&v, in.Now)
		v.OwnerScore = pushed.OwnerScore(&v)
	default:
		v.OwnerScore = newPass(in, newWorkIndex(&v, indexNodes(&v))).view.OwnerScore
	}
	return &v
}

// ownerScore returns the scores that choose owners in this pass, or nil. The built-in scorer has its own rules
// for the load and the health of owners, so of its scores only those of users count.
func (p *pass) ownerScore() ownerScoreFunc {
	if p.ranker != nil {
		return p.ranker.OwnerScore()
	}
	if p.scores == nil {
		return nil
	}
	return func(c *placement.Chain, n *placement.Node) (placement.Score, bool) { return p.score(c, n.ID), true }
}

// ownerStage applies the rebalancer's rule to owners (docs/internals/rules.md#o14). It also tells the leader the
// scores of the holders, for the choices that cannot wait for a scorer.
func (p *pass) ownerStage() {
	if (p.view.OwnerScore == nil && !p.collects()) || !p.view.NodesOwn() {
		return
	}
	examined := 0
	last := p.Cursor.Owner
	for o := range p.ownersInQuestion(last) {
		if p.stop("", examined, p.view.Owners.Len()) {
			p.plan.Next.Owner = last
			return
		}
		if c := withCopies(p.view.Chain(o.Chain)); c != nil && !p.touched[c.ID] {
			p.recordHolders(c, "")
			p.examineOwner(c)
		}
		last = o.Chain
		examined++
	}
}

// ownersInQuestion returns the owners that may be below the floor, in cyclic order after a chain.
func (p *pass) ownersInQuestion(last ChainID) iter.Seq[*placement.Owner] {
	all := p.ranker == nil || p.collects() || p.Scorer.Traits().Volatile
	var low map[NodeID]bool
	if !all {
		low = p.lowOwners()
	}
	return func(yield func(*placement.Owner) bool) {
		going := all || len(low) > 0
		visit := func(_ ChainID, o *placement.Owner) bool {
			going = going && (o.Pool != "" || (!all && !low[o.Node]) || yield(o))
			return going
		}
		p.view.Owners.Ascend(last, func(id ChainID, o *placement.Owner) bool { return id == last || visit(id, o) })
		p.view.Owners.Ascend("", func(id ChainID, o *placement.Owner) bool { return id <= last && visit(id, o) })
	}
}

// lowOwners returns the nodes that own a chain, and have a pushed score below the floor of some chain.
func (p *pass) lowOwners() map[NodeID]bool {
	floor, _ := placement.ScoreOf(max(p.Config.ScoreFloor, p.Config.LazyFloor))
	if p.index.ownFloors > 0 {
		floor = placement.ScoreOne
	}
	rangeOf, low := p.pushed.Ranges(), map[NodeID]bool{}
	for _, n := range p.index.nodes.nodes {
		if rangeOf(n).Held < floor && p.view.OwnedOn(n.ID).Len() > 0 {
			low[n.ID] = true
		}
	}
	return low
}

// collects reports whether the leader wants the scores of the holders.
func (p *pass) collects() bool { return p.Watch != nil && p.Watch.Holders != nil }

// recordHolders puts the scores of the holders of an owned chain into the watch, if that collects them. next is a
// node that is about to get a copy, or "".
func (p *pass) recordHolders(c *placement.Chain, next NodeID) {
	if !p.collects() || !c.Spec.Owned {
		return
	}
	var list []scoring.HolderScore
	add := func(node NodeID) {
		list = append(list, scoring.HolderScore{Node: node, Score: p.scoreAsOwner(c, node)})
	}
	for i := range c.Holders {
		add(c.Holders[i].Node)
	}
	if next != "" && c.Holder(next) == nil {
		add(next)
	}
	p.Watch.Holders[c.ID] = list
}

// scoreAsOwner returns how good node is as the owner of c, or NoScore.
func (p *pass) scoreAsOwner(c *placement.Chain, node NodeID) placement.Score {
	n := p.view.Node(node)
	if n == nil || p.view.OwnerScore == nil {
		return placement.NoScore
	}
	score, _ := p.view.OwnerScore(c, n)
	return score
}

// examineOwner asks the owner of c to hand over if it scores below the floor, and another holder is better by
// more than the gap.
func (p *pass) examineOwner(c *placement.Chain) {
	o := p.view.Owner(c.ID)
	if o.Vacant() || o.Yielding != "" || p.view.Freeze != nil || p.ignores(c, o.Node) {
		return
	}
	score, floor := p.scoreAsOwner(c, o.Node), p.view.Config.FloorFor(c.Spec)
	if score == placement.NoScore || score >= floor || !p.mayReplaceOwner(c, o) {
		return
	}
	gap := p.view.Config.GapFor(c.Spec)
	next := p.betterOwner(c, score+gap)
	if !p.gate(GateGap, next != nil, func() gateText { return ownerGapText(o.Node, score, gap) }) ||
		!p.lasted(c, o.Node) || !p.mayYield(o.Node) {
		return
	}
	better := p.scoreAsOwner(c, next.ID)
	detail := fmt.Sprintf("the owner on node %s scores %s%s, below the floor %v; node %s scores %s%s",
		o.Node, roundedDown(score), p.pushedBy(c, o.Node, score), floor, next.ID, rounded(better), p.scorerName())
	p.decide(c, placement.Decision{
		Kind: placement.KindHandOver, Cause: placement.CauseOwner, From: o.Node, To: next.ID,
		ScoreFrom: score, ScoreTo: better, Reason: placement.Reason{Name: placement.ReasonBelowFloor, Detail: detail},
	})
	p.yielding[o.Node]++
	p.incoming[next.ID]++
}

// mayReplaceOwner checks the conditions for a hand-over that only scores call for.
func (p *pass) mayReplaceOwner(c *placement.Chain, o *placement.Owner) bool {
	pinned := c.Spec.Policy == placement.PolicyPinned || p.cooling(c.PinnedUntil)
	until := o.Since.Add(p.view.Config.OwnerCooldown)
	return p.mayEvict() &&
		p.gate(GatePinned, !pinned, func() gateText { return p.pinnedText(c) }) &&
		p.replicatesAll(c) &&
		p.gate(GateCooldown, !p.cooling(until), func() gateText { return p.ownerCooldownText(o, until) })
}

// betterOwner returns the holder that should own c in place of its owner, among those that score above bar.
func (p *pass) betterOwner(c *placement.Chain, bar placement.Score) *placement.Node {
	available := within(c, p.Lag, placement.LagSmall, func(n *placement.Node) int {
		if p.Down.On(n) || (p.Renewed != nil && !p.Renewed(n)) {
			return -1
		}
		return p.view.OwnedOn(n.ID).Len() + p.incoming[n.ID] + 1
	})
	better := false
	next := p.view.Successor(c, func(n *placement.Node) int {
		if p.scoreAsOwner(c, n.ID) <= bar || n.Impaired() || n.Eligibility != placement.Eligible {
			return -1
		}
		better = true
		return available(n)
	})
	if next == nil && better && p.Renewed != nil { // only a leader knows leases, and a forecast must come to rest
		p.wake(p.Now.Add(p.Config.TickInterval)) // no log entry says when it runs again, or has caught up
	}
	return next
}

// mayYield reports whether the owners on node may be asked for one more hand-over.
func (p *pass) mayYield(node NodeID) bool {
	if _, counted := p.yielding[node]; !counted {
		p.yielding[node] = 0
		p.view.OwnedOn(node).Ascend("", func(id ChainID, _ struct{}) bool {
			if p.view.Owner(id).Yielding != "" {
				p.yielding[node]++
			}
			return true
		})
	}
	return p.yielding[node] < handOversMax
}

func (p *pass) ownerCooldownText(o *placement.Owner, until placement.Time) gateText {
	if p.Now >= until {
		return gateText{text: "the owner has had the chain for long enough", value: "0s left", limit: "0s"}
	}
	left := p.span(until)
	return gateText{
		text: fmt.Sprintf("the owner on node %s scores below the floor, but keeps the chain for another %s (owner_cooldown)",
			o.Node, left),
		value: left + " left", limit: "0s", change: left + " have passed",
	}
}

func ownerGapText(owner NodeID, score, gap placement.Score) gateText {
	return gateText{
		text: fmt.Sprintf("the owner on node %s scores %s, and a holder that can take over must score more than %s",
			owner, roundedDown(score), rounded(score+gap)),
		value: roundedDown(score), limit: fmt.Sprintf("a holder that is better by more than %v", gap),
		change: fmt.Sprintf("another holder scores more than %s, and can take over", rounded(score+gap)),
	}
}

// pushedBy returns the words that name the source of an owner's score, or "" if the score was not pushed.
func (p *pass) pushedBy(c *placement.Chain, owner NodeID, score placement.Score) string {
	if x := p.pushed.For(c).Of(p.view.Node(owner), true); x.Source != "" && x.Score == score {
		return " (" + x.String() + ")"
	}
	return ""
}
