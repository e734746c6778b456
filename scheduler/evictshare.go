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
// below 1, such a score therefore takes chains from a node in rounds (docs/internals/rules.md#s36).

// scoredBy returns [placement.Decision.ScoredBy] for a copy or an owner that is below the floor.
func (r *ruling) scoredBy() string {
	p, source := r.p, ""
	switch {
	case p.view.FeatureLevel < feature.Paced || r.kind&(evicting|handingOver) == 0:
		return ""
	case r.kind == handingOver:
		source = r.ownersOpinion().Source
	case p.ranker != nil:
		var ok bool
		if source, ok = p.ranker.ScoredBy(r.chain.ID, r.from); !ok {
			return ""
		}
	}
	if source != "" {
		return relief.BySource + source
	}
	return fmt.Sprintf("%s%.100s", relief.ByScorer, nameOf(p.Scorer, p.Scorer.Traits().Name))
}

// inRound reports whether the node may give up the chain in its present round, or needs no round for it.
func (r *ruling) inRound() bool {
	p := r.p
	r.paced = relief.Paced(p.view) && r.scoredBy() != ""
	if !r.paced {
		return true
	}
	if _, ok := r.give(); !ok {
		r.reached(r.nextRound())
		return false
	}
	return r.kind == handingOver || !p.handsOverFirst(r.from)
}

// give is [relief.Give] for the move, with the decisions of the pass.
func (r *ruling) give() (placement.Relief, bool) {
	next, ok := relief.Give(r.p.view, r.p.r.node(r.from), r.kind == handingOver)
	begins := next.Given == 1
	return next, ok && (!begins || r.p.Now >= r.nextRound())
}

// nextRound returns the earliest time for the next round of the node that gives up the chain.
func (r *ruling) nextRound() placement.Time {
	last := r.p.r.node(r.from).Relief
	if r.score < r.floor-r.gap {
		return relief.WaitsUntil(last)
	}
	return relief.DipWaitsUntil(last)
}

// handsOverFirst reports whether node owns a chain that another holder will take over, now or after a short wait. A
// hand-over copies nothing, and most of a chain's load is usually on its owner.
func (p *pass) handsOverFirst(node NodeID) bool {
	first, known := p.handsOver[node]
	if known || !p.view.NodesOwn() {
		return first
	}
	p.view.OwnedOn(node).Ascend("", func(id ChainID, _ struct{}) bool {
		c := withCopies(p.view.Chain(id))
		if c == nil || p.view.Owner(id).Yielding != "" {
			return true
		}
		r := p.newRuling(proposal{kind: handingOver, chain: c, from: node, score: p.scoreAsOwner(c, node)})
		r.checkHolds()
		first = (r.failed == "" || r.failed == GateCooldown) && r.belowFloor() && r.findOwner()
		return !first
	})
	p.handsOver[node] = first
	return first
}

// receiver is a node that may take a chain in its present round.
type receiver struct {
	id    NodeID
	merit placement.Score
}

// compare puts the better receiver first.
func (a receiver) compare(b receiver) int { return cmp.Compare(b.merit, a.merit) }

// findFittest replaces the target of a paced move by the fittest node whose round has room, and reports whether
// there is one. The usual target has the least load, but the score knows better which node can take more.
func (r *ruling) findFittest() bool {
	if !r.paced {
		return true
	}
	nodes, next := r.receivers()
	for len(nodes) > 0 {
		best := nodes[0]
		r.query.among = nil
		for ; len(nodes) > 0 && nodes[0].compare(best) == 0; nodes = nodes[1:] {
			r.query.among = append(r.query.among, nodes[0].id)
		}
		if r.findAmong() {
			return true
		}
	}
	r.until = next
	return false
}

// findAmong reports whether one of the nodes of the query takes the chain, and makes it the target.
func (r *ruling) findAmong() bool {
	switch {
	case r.kind == handingOver:
		return r.findOwner()
	case r.p.ranker == nil:
		return r.findTarget()
	}
	// These nodes meet all goals as well as the usual target does. Their relative scores would count their load.
	to, _, found := r.p.best(r.chain, r.query, placement.NoScore)
	r.to = cmp.Or(to, r.to)
	return found
}

// receivers returns the nodes that may take the chain in their present round, the best first. next is when the
// first of the others may again.
func (r *ruling) receivers() (nodes []receiver, next placement.Time) {
	p, c := r.p, r.chain
	given, _ := r.give()
	for _, id := range p.index.nodes.open {
		n := p.r.node(id)
		x := receiver{id: id}
		switch {
		case r.kind == handingOver && c.Holder(id) == nil:
			continue
		case r.kind == handingOver:
			x.merit = p.scoreAsOwner(c, id)
		case p.ranker == nil: // the user's scorer chooses among equals
		case !p.admit(c, r.query, id).OK() || p.ranker.Outranked(c.ID, r.from, id):
			continue
		default:
			x.merit = p.merit(c, id)
		}
		if _, ok := relief.Take(p.view, n, r.kind == handingOver, given.Base); ok {
			nodes = append(nodes, x)
		} else if t := relief.WaitsUntil(n.Intake); p.Now < t && (next == placement.Never || t < next) {
			next = t
		}
	}
	slices.SortStableFunc(nodes, receiver.compare)
	return nodes, next
}

// shareText says for which round a move waits.
func (r *ruling) shareText() gateText {
	p := r.p
	w := gateText{limit: fmt.Sprintf("evict_share %v", p.view.Config.EvictShare)}
	_, mayGive := r.give()
	switch {
	case r.to != "":
		w.text = "each better node has taken its share for this round, and waits for the effect (evict_share)"
		w.change = fmt.Sprintf("the moves to node %s have ended, and their effect shows", r.to)
	case mayGive:
		w.text = "it first hands over the chains that it owns, in rounds (evict_share)"
		w.change = "these hand-overs are done, and the node is still below the floor"
	default:
		round := p.r.node(r.from).Relief
		w.text = fmt.Sprintf("it has given up %d of its chains in this round, and waits for the effect (evict_share)",
			round.Given)
		w.change = fmt.Sprintf("the moves off node %s have ended, and that has not helped", r.from)
	}
	if r.until != placement.Never {
		w.value = p.span(r.until) + " left"
		w.change = fmt.Sprintf("%s have passed, and node %s is still below the floor", p.span(r.until), r.from)
	}
	return w
}
