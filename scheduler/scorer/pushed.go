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
	case b.pushed.Specific():
		return b.current.pushedRows.Of(n.Node, b.current.holds(i)).Score
	case n.pushed.Held != n.pushed.New && b.current.holds(i):
		return n.pushed.Held
	}
	return n.pushed.New
}

// isHeldByScores reports whether the scores of users keep load balance from moving the copy to node i.
func (s *scoredCopy) isHeldByScores(i int) bool {
	if !relief.Paced(s.view) {
		return false
	}
	hold, _ := s.refill(i).Hold(s.view)
	return hold != relief.NotHeld
}

// refill describes a move of the copy to node i for load balance.
func (s *scoredCopy) refill(i int) relief.Refill {
	n := &s.nodes[i]
	from, _ := s.customScore(&s.nodes[s.victim])
	to, known := s.customScore(n)
	r := relief.Refill{
		From: s.fromNode, FromScore: min(millionths(from), s.pushedScore(s.victim)),
		To: n.Node, ToScore: millionths(to),
		Floor: s.current.floor, Gap: s.current.gap,
	}
	if s.current.preferences.missed(i) >= s.here.unpreferred { // a preferred node never has enough
		r.Fill = 1
		for _, x := range s.demand.needs {
			r.Fill = min(r.Fill, 1+band*s.resources[x.index].deviation(&n.gauges[x.index]))
		}
	}
	if pushed := s.pushedScore(i); pushed != scoring.Missing || !s.current.pushedRows.Omit(n.Node) {
		r.ToScore = min(r.ToScore, pushed)
	} else if !known {
		r.ToScore = placement.NoScore
	}
	return r
}

// Withheld returns the hold that keeps the chain's copy from moving to a better node, and when that hold ends.
func (b *passScores) Withheld(chain placement.ChainID, from, to placement.NodeID) (relief.Hold, placement.Time) {
	s, i := b.copyOf(chain, from), b.index(to)
	o := s.rateNode(i)
	switch {
	case s.needsNode || !s.canTakeCopy(i) || millionths(s.against(&s.here, &o)) >= s.current.floor || !s.wouldNotLast(&o):
		return relief.NotHeld, placement.Never
	case b.nodes[i].resting:
		return relief.Resting, relief.RestsUntil(b.view, b.nodes[i].Node)
	}
	return s.refill(i).Hold(b.view)
}

// Fitness returns how fit a node is for a chain, whatever the other nodes are like.
func (b *passScores) Fitness(chain placement.ChainID, node placement.NodeID) placement.Score {
	i := b.index(node)
	if i == none || !b.setChain(chain) {
		return placement.NoScore
	}
	c := &b.current
	return millionths(b.fitnessWith(i, b.nodes[i].healthFor(c.holds(i), c.suspect, c.floor)))
}

// ScoredBy reports whether the copy of chain on node has a better node only because a user's score is low. source
// names who pushed that score, or is "" for the custom score. ok is false if the node's health is even lower than
// the user's score.
func (b *passScores) ScoredBy(chain placement.ChainID, node placement.NodeID) (source string, ok bool) {
	s := b.copyOf(chain, node)
	c, n := &b.current, &b.nodes[s.victim]
	pushed := c.pushedRows.Of(n.Node, true)
	custom, _ := b.customScore(n)
	fitOtherwise := millionths(b.fitness(c.preferences, s.victim, true, 1)) >= c.floor
	lowest := min(custom, pushed.Score.Float()) <= s.healthOn(s.victim)
	if !fitOtherwise || !lowest || s.here.ranks.firstDifference(&s.baseline().ranks) != rankFitness {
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
	pushed := b.pushed.OwnerScore(b.view)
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
