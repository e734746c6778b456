package scheduler

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A user's score often follows the load of a node, and shows the effect of a move only later. With evict_share
// below 1, such a score therefore evicts only a share of a node's chains at a time, and then waits for the effect.
// Each batch is an eviction round (docs/internals/rules.md#s36), which has nothing to do with a round of the
// leader's loop. Without the limit, a busy n1 could lose all its chains to n2 before its score recovers, and n2
// would be the next to fall below the floor.

// scoredBy names the source of pushed scores, or the user's scorer, whose low score causes the move. It returns ""
// for other moves. See [placement.Decision.ScoredBy].
func (r *ruling) scoredBy() string {
	p, source := r.p, ""
	switch {
	case p.view.FeatureLevel < feature.Paced || r.kind&(evictingWorst|handingOver) == 0:
		return ""
	case r.kind == handingOver:
		source = r.ownerPushedScore().Source
	case p.goals != nil:
		var ok bool
		if source, ok = p.goals.ScoredBy(r.chain.ID, r.from); !ok {
			return ""
		}
	}
	if source != "" {
		return relief.BySource + source
	}
	return fmt.Sprintf("%s%.100s", relief.ByScorer, nameOf(p.Scorer, p.Scorer.Traits().Name))
}

// isWithinEvictShare reports whether evict_share lets the victim's node give up the chain now, or does not apply to the
// move.
func (r *ruling) isWithinEvictShare() bool {
	p := r.p
	r.limitedByShare = relief.Paced(p.view) && r.scoredBy() != ""
	if !r.limitedByShare {
		return true
	}
	if _, ok := r.roundAfterMove(); !ok {
		r.hasReached(relief.WaitsUntil(p.reservations.plannedNode(r.from).Relief))
		return false
	}
	return r.kind == handingOver || !p.handsOverFirst(r.from)
}

// roundAfterMove returns the source node's eviction round with this move counted, and whether the round allows the
// move. It includes the earlier decisions of the pass, and changes nothing.
func (r *ruling) roundAfterMove() (placement.Relief, bool) {
	return relief.Give(r.p.view, r.p.reservations.plannedNode(r.from), r.kind == handingOver)
}

// handsOverFirst reports whether node owns a chain that another holder will take over, now or after a short wait. A
// hand-over copies nothing, and most of a chain's load is usually on its owner.
func (p *pass) handsOverFirst(node NodeID) bool {
	first, known := p.handsOverFirstCache[node]
	if known || !p.view.NodesOwn() {
		return first
	}
	p.view.OwnedOn(node).Ascend("", func(id ChainID, _ struct{}) bool {
		c := nilIfPooled(p.view.Chain(id))
		if c == nil || p.view.Owner(id).Yielding != "" {
			return true
		}
		r := p.newRuling(proposal{kind: handingOver, chain: c, from: node, score: p.scoreAsOwner(c, node)})
		r.checkHolds()
		first = (r.failedCheck == "" || r.failedCheck == GateCooldown) && r.isBelowFloor() && r.findNextOwner()
		return !first
	})
	p.handsOverFirstCache[node] = first
	return first
}

// receivingNode is a node that evict_share still allows to take a chain.
type receivingNode struct {
	id    NodeID
	score placement.Score
}

// compare orders nodes by score, the highest first.
func (a receivingNode) compare(b receivingNode) int { return cmp.Compare(b.score, a.score) }

// findFittestTarget applies evict_share to the target. It picks the fittest node that has not yet taken its share, and
// reports whether there is one. The usual target is the least loaded node, but the user's score shows better which
// node can take more. Moves that evict_share does not limit always pass.
func (r *ruling) findFittestTarget() bool {
	if !r.limitedByShare {
		return true
	}
	nodes, next := r.receivingNodes()
	for len(nodes) > 0 {
		best := nodes[0]
		r.targetQuery.onlyNodes = nil
		for ; len(nodes) > 0 && nodes[0].compare(best) == 0; nodes = nodes[1:] {
			r.targetQuery.onlyNodes = append(r.targetQuery.onlyNodes, nodes[0].id)
		}
		if r.findTargetAmong() {
			return true
		}
	}
	r.retryAt = next
	return false
}

// findTargetAmong picks the target from the query's onlyNodes, and reports whether any of those nodes can take the
// chain.
func (r *ruling) findTargetAmong() bool {
	switch {
	case r.kind == handingOver:
		return r.findNextOwner()
	case r.p.goals == nil:
		return r.findTarget()
	}
	// These nodes may have more load than the usual target, but are as good on every other goal. Accept any score,
	// because a relative score would penalize that load.
	to, _, found := r.p.bestTarget(r.chain, r.targetQuery, placement.NoScore)
	r.to = cmp.Or(to, r.to)
	return found
}

// receivingNodes returns the nodes that evict_share allows to take the chain now, the best first. next is the earliest
// time at which a node that has taken its share may take more.
func (r *ruling) receivingNodes() (nodes []receivingNode, next placement.Time) {
	p, c := r.p, r.chain
	given, _ := r.roundAfterMove()
	for _, id := range p.index.nodes.openNodes {
		n := p.reservations.plannedNode(id)
		x := receivingNode{id: id}
		switch {
		case r.kind == handingOver && c.Holder(id) == nil:
			continue
		case r.kind == handingOver:
			x.score = p.scoreAsOwner(c, id)
		case p.goals == nil: // leave all scores at 0, so that the user's scorer picks the node
		case !p.checkTarget(c, r.targetQuery, id).OK() || p.goals.Outranked(c.ID, r.from, id):
			continue
		default:
			x.score = p.absoluteScore(c, id)
		}
		if _, ok := relief.Take(p.view, n, r.kind == handingOver, given.Base); ok {
			nodes = append(nodes, x)
		} else if t := relief.WaitsUntil(n.Intake); p.Now < t && (next == placement.Never || t < next) {
			next = t
		}
	}
	slices.SortStableFunc(nodes, receivingNode.compare)
	return nodes, next
}

// evictShareText describes why evict_share delays the move.
func (r *ruling) evictShareText() checkText {
	p := r.p
	desc := checkText{limit: fmt.Sprintf("evict_share %v", p.view.Config.EvictShare)}
	_, mayGive := r.roundAfterMove()
	switch {
	case r.to != "":
		desc.text = "each better node has taken its share for this round, and waits for the effect (evict_share)"
		desc.remedy = fmt.Sprintf("the moves to node %s have ended, and their effect shows", r.to)
	case mayGive:
		desc.text = "it first hands over the chains that it owns, in rounds (evict_share)"
		desc.remedy = "these hand-overs are done, and the node is still below the floor"
	default:
		round := p.reservations.plannedNode(r.from).Relief
		desc.text = fmt.Sprintf("it has given up %d of its chains in this round, and waits for the effect (evict_share)",
			round.Given)
		desc.remedy = fmt.Sprintf("the moves off node %s have ended, and that has not helped", r.from)
	}
	if r.retryAt != placement.Never {
		desc.value = p.timeUntil(r.retryAt) + " left"
		desc.remedy = fmt.Sprintf("%s have passed, and node %s is still below the floor", p.timeUntil(r.retryAt), r.from)
	}
	return desc
}
