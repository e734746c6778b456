package scorer

import "github.com/holdfast-cluster/holdfast/placement"

// pushedScore returns the pushed score of node i for the current chain.
func (b *bound) pushedScore(i int) placement.Score {
	n := &b.nodes[i]
	switch {
	case b.pushed.Specific():
		return b.current.opinions.Of(n.Node, b.current.holds(i)).Score
	case n.pushed.Held != n.pushed.New && b.current.holds(i):
		return n.pushed.Held
	}
	return n.pushed.New
}

// Fitness returns how fit a node is for a chain, whatever the other nodes are like.
func (b *bound) Fitness(chain placement.ChainID, node placement.NodeID) placement.Score {
	i := b.index(node)
	if i == none || !b.setChain(chain) {
		return placement.NoScore
	}
	c := &b.current
	return millionths(b.fitnessWith(i, b.nodes[i].healthFor(c.holds(i), c.suspect, c.floor)))
}

// OwnerScore returns the scores of users as they count for owners: the lower of the custom and the pushed score.
// It returns nil if there are none.
func (b *bound) OwnerScore() func(*placement.Chain, *placement.Node) (placement.Score, bool) {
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
