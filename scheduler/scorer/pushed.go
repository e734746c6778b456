package scorer

import (
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// pushedScore returns the pushed score of node i for the current chain.
func (b *passScores) pushedScore(i int) placement.Score {
	n := &b.nodes[i]
	switch {
	case b.pushedScores.Specific():
		return b.currentChain.pushedScores.Of(n.Node, b.currentChain.hasCopyOn(i)).Score
	case n.pushedRange.Held != n.pushedRange.New && b.currentChain.hasCopyOn(i):
		return n.pushedRange.Held
	}
	return n.pushedRange.New
}

// isHeldByScores reports whether user-supplied scores forbid moving the copy to node i merely to even out the load.
func (s *scoredCopy) isHeldByScores(i int) bool {
	if !relief.Paced(s.view) {
		return false
	}
	hold, _ := s.asRefill(i).Hold(s.view)
	return hold != relief.NotHeld
}

// asRefill describes a move of the copy to node i as a [relief.Refill], which decides whether load balancing may
// fill that node.
func (s *scoredCopy) asRefill(i int) relief.Refill {
	n := &s.nodes[i]
	from, _ := s.customScore(&s.nodes[s.victim])
	to, known := s.customScore(n)
	r := relief.Refill{
		From: s.fromNode, FromScore: min(toScore(from), s.pushedScore(s.victim)),
		To: n.Node, ToScore: toScore(to),
		Floor: s.currentChain.floor, Gap: s.currentChain.gap,
	}
	if pushed := s.pushedScore(i); pushed != scoring.Missing || !s.currentChain.pushedScores.Omit(n.Node) {
		r.ToScore = min(r.ToScore, pushed)
	} else if !known {
		r.ToScore = placement.NoScore
	}
	return r
}

// Withheld returns the hold that keeps the chain's copy from moving to a better node, and when that hold ends.
func (b *passScores) Withheld(chain placement.ChainID, from, to placement.NodeID) (relief.Hold, placement.Time) {
	s, i := b.copyOf(chain, from), b.nodeIndex(to)
	o := s.rateNode(i)
	switch {
	case s.needsNewNode || !s.canTakeCopy(i) || toScore(s.scoreAgainst(&s.ownRating, &o)) >= s.currentChain.floor ||
		!s.wouldBeUndone(&o):
		return relief.NotHeld, placement.Never
	case b.nodes[i].refillPaused:
		return relief.Resting, relief.RestsUntil(b.view, b.nodes[i].Node)
	}
	return s.asRefill(i).Hold(b.view)
}

// Fitness returns the node's fitness for the chain. Unlike Score, it is not scaled so that the best node gets 1.
func (b *passScores) Fitness(chain placement.ChainID, node placement.NodeID) placement.Score {
	i := b.nodeIndex(node)
	if i == noIndex || !b.selectChain(chain) {
		return placement.NoScore
	}
	c := &b.currentChain
	return toScore(b.fitnessWithHealth(i, b.nodes[i].healthFor(c.hasCopyOn(i), c.isOverloadSuspect, c.floor)))
}

// ScoredBy reports whether a user's low score is the only reason to move the chain's copy off the node. It also
// returns the source that pushed the score, or "" for the custom score. ok is false if the node's health is even
// lower than the user's score.
func (b *passScores) ScoredBy(chain placement.ChainID, node placement.NodeID) (source string, ok bool) {
	s := b.copyOf(chain, node)
	c, n := &b.currentChain, &b.nodes[s.victim]
	pushed := c.pushedScores.Of(n.Node, true)
	custom, _ := b.customScore(n)
	fitOtherwise := toScore(b.fitness(c.preferences, s.victim, true, 1)) >= c.floor
	lowest := min(custom, pushed.Score.Float()) <= s.healthOn(s.victim)
	if !fitOtherwise || !lowest || s.ownRating.ranks.firstDifference(&s.bestCandidate().ranks) != rankFitness {
		return "", false
	}
	if custom < pushed.Score.Float() {
		return "", true
	}
	return pushed.Source, true
}

// OwnerScore returns the scores of users as they count for owners: the lower of the custom and the pushed score.
// It returns nil if there are none.
func (b *passScores) OwnerScore() func(*placement.Chain, *placement.Node) (placement.Score, bool) {
	pushed := b.pushedScores.OwnerScore(b.view)
	if b.custom.Score == nil {
		return pushed
	}
	return func(c *placement.Chain, n *placement.Node) (placement.Score, bool) {
		score := placement.ScoreOne
		if pushed != nil {
			score, _ = pushed(c, n)
		}
		value, ok := b.custom.Score(c, n)
		if custom, finite := placement.ScoreOf(value); ok && finite {
			score = min(score, custom)
		}
		return score, true
	}
}
