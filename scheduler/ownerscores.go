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

// examineOwner applies the rule to the owner of c. Most owners score well, and nothing needs to be said about them.
func (p *pass) examineOwner(c *placement.Chain) {
	o := p.view.Owner(c.ID)
	if o.Vacant() || o.Yielding != "" || p.ignores(c, o.Node) {
		return
	}
	if score := p.scoreAsOwner(c, o.Node); p.belowFloor(c, score) {
		r := p.rule(proposal{kind: handingOver, chain: c, from: o.Node, score: score})
		r.evict()
	}
}

// betterOwner reports whether node is better than the owner by more than the gap.
func (r *ruling) betterOwner(node NodeID) bool {
	return r.p.scoreAsOwner(r.chain, node) > r.score+r.gap
}

// findOwner reports whether a holder that can take over is better than the owner by the gap, and takes the best.
func (r *ruling) findOwner() bool {
	p, c := r.p, r.chain
	available := within(c, p.Lag, placement.LagSmall, func(n *placement.Node) int {
		if p.Down.On(n) || (p.Renewed != nil && !p.Renewed(n)) {
			return -1
		}
		return p.view.OwnedOn(n.ID).Len() + p.incoming[n.ID] + 1
	})
	better := false
	next := p.view.Successor(c, func(n *placement.Node) int {
		if !r.betterOwner(n.ID) || n.Impaired() || n.Eligibility != placement.Eligible {
			return -1
		}
		if !r.query.includes(n.ID) {
			return -1
		}
		better = true
		return available(n)
	})
	if next != nil {
		r.to, r.better = next.ID, p.scoreAsOwner(c, next.ID)
	} else if better {
		r.askAgain() // it may run again, or catch up
	}
	return next != nil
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

// ownerText describes the cooldown, the budget or the gap of a hand-over.
func (r *ruling) ownerText(gate string) gateText {
	switch {
	case gate == GateGap:
		least := rounded(r.score + r.gap)
		return gateText{
			text: fmt.Sprintf("the owner on node %s scores %s, and a holder that can take over must score more than %s",
				r.from, roundedDown(r.score), least),
			value: roundedDown(r.score), limit: fmt.Sprintf("a holder that is better by more than %v", r.gap),
			change: fmt.Sprintf("another holder scores more than %s, and can take over", least),
		}
	case gate == GateBudget:
		text := fmt.Sprintf("node %s is handing over %d chains already", r.from, handOversMax)
		return gateText{text: text, change: "one of these hand-overs ends"}
	case gate != r.failed:
		return gateText{text: "the owner has had the chain for long enough", value: "0s left", limit: "0s"}
	}
	left := r.p.span(r.until)
	return gateText{
		text: fmt.Sprintf("the owner on node %s scores below the floor, but keeps the chain for another %s (owner_cooldown)",
			r.from, left),
		value: left + " left", limit: "0s", change: "the owner's cooldown ends",
	}
}

// ownersOpinion returns the pushed score of the owner. It has no source if the owner's score was not pushed.
func (r *ruling) ownersOpinion() scoring.Opinion {
	if x := r.p.pushed.For(r.chain).Of(r.p.view.Node(r.from), true); x.Score == r.score {
		return x
	}
	return scoring.Opinion{}
}

// pushedBy returns the words that name the source of an owner's score, or "" if the score was not pushed.
func (r *ruling) pushedBy() string {
	if x := r.ownersOpinion(); x.Source != "" {
		return inParentheses(x.String())
	}
	return ""
}
