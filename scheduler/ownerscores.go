package scheduler

import (
	"fmt"
	"iter"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerScoreFunc is the type of [placement.View.OwnerScore].
type ownerScoreFunc = func(*placement.Chain, *placement.Node) (placement.Score, bool)

// WithOwnerScores returns a copy of in.View in which [placement.View.OwnerScore] uses in.Scorer. Pass the result to
// [Owners] or [NextOwner].
func WithOwnerScores(in Input) *placement.View {
	v := *in.View
	switch {
	case in.Scorer == nil || !v.NodesOwn():
	case in.Scorer.Traits().Name == builtInName: // only pushed scores count, so no pass is needed
		pushed := scoring.PushedIn(&v, in.Now)
		v.OwnerScore = pushed.OwnerScore(&v)
	default:
		v.OwnerScore = newPass(in, newWorkIndex(&v, indexNodes(&v))).view.OwnerScore
	}
	return &v
}

// ownerScore returns the scores that choose owners in this pass, or nil. The built-in scorer has its own rules
// for the load and the health of owners, so with that scorer only pushed and custom scores count.
func (p *pass) ownerScore() ownerScoreFunc {
	if p.goals != nil {
		return p.goals.OwnerScore()
	}
	if p.scores == nil {
		return nil
	}
	return func(c *placement.Chain, n *placement.Node) (placement.Score, bool) { return p.score(c, n.ID), true }
}

// ownerStage applies the rebalancer's rule to owners (docs/internals/rules.md#o14). It also reports the holders'
// scores to the leader, so that the leader can later choose an owner without waiting for the scorer.
func (p *pass) ownerStage() {
	if (p.view.OwnerScore == nil && !p.wantsHolderScores()) || !p.view.NodesOwn() {
		return
	}
	// A user's scorer may be slow, so its chains are examined one by one, within the time limit of the pass.
	sortsChains := relief.Paced(p.view) && p.goals != nil && p.Scorer.Traits().Name == builtInName
	var toSort []*placement.Chain
	examined := 0
	last := p.Cursor.Owner
	for o := range p.ownersToExamine(last) {
		if p.mustStop("", examined, p.view.Owners.Len()) {
			p.plan.Next.Owner = last
			break
		}
		if c := nilIfPooled(p.view.Chain(o.Chain)); c != nil && !p.decidedChains[c.ID] {
			p.reportHolderScores(c, "")
			if sortsChains {
				toSort = append(toSort, c)
			} else {
				p.examineOwner(c)
			}
		}
		last = o.Chain
		examined++
	}
	p.examineOwnersInOrder(toSort)
}

// ownersToExamine yields the owners that may be below the floor. It starts after the given chain, and wraps around.
func (p *pass) ownersToExamine(last ChainID) iter.Seq[*placement.Owner] {
	all := p.goals == nil || p.wantsHolderScores() || p.Scorer.Traits().Volatile
	var low map[NodeID]bool
	if !all {
		low = p.lowScoredOwners()
	}
	return func(yield func(*placement.Owner) bool) {
		more := all || len(low) > 0
		visit := func(_ ChainID, o *placement.Owner) bool {
			more = more && (o.Pool != "" || (!all && !low[o.Node]) || yield(o))
			return more
		}
		p.view.Owners.Ascend(last, func(id ChainID, o *placement.Owner) bool { return id == last || visit(id, o) })
		p.view.Owners.Ascend("", func(id ChainID, o *placement.Owner) bool { return id <= last && visit(id, o) })
	}
}

// lowScoredOwners returns the nodes that own a chain, and have a pushed score below the floor of some chain.
func (p *pass) lowScoredOwners() map[NodeID]bool {
	floor, _ := placement.ScoreOf(max(p.Config.ScoreFloor, p.Config.LazyFloor))
	if p.index.customFloorCount > 0 {
		floor = placement.ScoreOne
	}
	rangeOf, low := p.pushedScores.Ranges(), map[NodeID]bool{}
	for _, n := range p.index.nodes.nodes {
		if rangeOf(n).Held < floor && p.view.OwnedOn(n.ID).Len() > 0 {
			low[n.ID] = true
		}
	}
	return low
}

// wantsHolderScores reports whether the leader has asked this pass to fill in Input.Watch.Holders.
func (p *pass) wantsHolderScores() bool { return p.Watch != nil && p.Watch.Holders != nil }

// reportHolderScores reports the scores of an owned chain's holders to the leader through Input.Watch, if the leader
// wants them. next is a node that is about to get a copy, or "".
func (p *pass) reportHolderScores(c *placement.Chain, next NodeID) {
	if !p.wantsHolderScores() || !c.Spec.Owned {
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

// examineOwner applies the rebalancer's rule to the chain's owner, if the owner scores below the floor.
func (p *pass) examineOwner(c *placement.Chain) {
	o := p.view.Owner(c.ID)
	if o.Vacant() || o.Yielding != "" || p.skipsNode(c, o.Node) {
		return
	}
	if score := p.scoreAsOwner(c, o.Node); p.isBelowFloor(c, score) {
		r := p.rule(proposal{kind: handingOver, chain: c, from: o.Node, score: score})
		r.evict()
	}
}

// isBetterOwner reports whether node is better than the owner by more than the gap.
func (r *ruling) isBetterOwner(node NodeID) bool {
	return r.p.scoreAsOwner(r.chain, node) > r.score+r.gap
}

// findNextOwner picks the next owner among the holders that can take over, and beat the owner's score by more than the
// gap. It reports whether there is one.
func (r *ruling) findNextOwner() bool {
	p, c := r.p, r.chain
	available := withLagLimit(c, p.Lag, placement.LagSmall, func(n *placement.Node) int {
		if p.Down.On(n) || (p.Renewed != nil && !p.Renewed(n)) {
			return -1
		}
		return p.view.OwnedOn(n.ID).Len() + p.handOversIn[n.ID] + 1
	})
	better := false
	next := p.view.Successor(c, func(n *placement.Node) int {
		if !r.isBetterOwner(n.ID) || n.Impaired() || n.Eligibility != placement.Eligible {
			return -1
		}
		if !r.targetQuery.includes(n.ID) {
			return -1
		}
		better = true
		return available(n)
	})
	if next != nil {
		r.to, r.targetScore = next.ID, p.scoreAsOwner(c, next.ID)
	} else if better {
		r.retryNextTick() // the better holder may come back, or catch up
	}
	return next != nil
}

// mayHandOver reports whether a node has fewer than handOversMax hand-overs under way.
func (p *pass) mayHandOver(node NodeID) bool {
	if _, counted := p.handOversOut[node]; !counted {
		p.handOversOut[node] = 0
		p.view.OwnedOn(node).Ascend("", func(id ChainID, _ struct{}) bool {
			if p.view.Owner(id).Yielding != "" {
				p.handOversOut[node]++
			}
			return true
		})
	}
	return p.handOversOut[node] < handOversMax
}

// handOverText describes the cooldown, the budget or the gap of a hand-over.
func (r *ruling) handOverText(check string) checkText {
	switch {
	case check == GateGap:
		least := formatScore(r.score + r.gap)
		return checkText{
			text: fmt.Sprintf("the owner on node %s scores %s, and a holder that can take over must score more than %s",
				r.from, formatScoreDown(r.score), least),
			value: formatScoreDown(r.score), limit: fmt.Sprintf("a holder that is better by more than %v", r.gap),
			remedy: fmt.Sprintf("another holder scores more than %s, and can take over", least),
		}
	case check == GateBudget:
		text := fmt.Sprintf("node %s is handing over %d chains already", r.from, handOversMax)
		return checkText{text: text, remedy: "one of these hand-overs ends"}
	case check != r.failedCheck:
		return checkText{text: "the owner has had the chain for long enough", value: "0s left", limit: "0s"}
	}
	left := r.p.timeUntil(r.retryAt)
	return checkText{
		text: fmt.Sprintf("the owner on node %s scores below the floor, but keeps the chain for another %s (owner_cooldown)",
			r.from, left),
		value: left + " left", limit: "0s", remedy: "the owner's cooldown ends",
	}
}

// ownerPushedScore returns the owner's pushed score, or the zero value if the ruling's score is not a pushed one.
func (r *ruling) ownerPushedScore() scoring.Opinion {
	if x := r.p.pushedScores.For(r.chain).Of(r.p.view.Node(r.from), true); x.Score == r.score {
		return x
	}
	return scoring.Opinion{}
}

// scoreSourceText returns the words that name the source of an owner's score, or "" if the score was not pushed.
func (r *ruling) scoreSourceText() string {
	if x := r.ownerPushedScore(); x.Source != "" {
		return inParentheses(x.String())
	}
	return ""
}
