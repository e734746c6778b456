package scheduler

import (
	"cmp"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// An eviction round has room for few of a low node's ownerships, and each can go only to the holders of its chain. So
// it matters which chains go first, above all if scores are late. In any order, a round has the same size, and
// a chain goes to its fittest holder that has room.
//
// Smaller or rarer rounds would prevent more overload. But a late score looks like that of a broken node, which must
// not keep its chains for longer.

const (
	// scoreLagMax is how long a score may take to show the effect of a hand-over.
	scoreLagMax = 10 * time.Minute
	// scoreDropPerShare estimates that effect: a node that takes a tenth more ownerships loses 0.15 of its score.
	scoreDropPerShare = 1.5
	// overwhelmedBelow is the score below which a node's new chains may be too heavy for any node.
	overwhelmedBelow = 0.1
)

// handOverCandidate is a chain whose owner may be below the floor.
type handOverCandidate struct {
	chain     *placement.Chain
	nextScore float64 // see expectedNextScore
	hash      uint64  // breaks ties, so that the order of ids decides nothing
}

// examineOwnersInOrder examines the owners of the chains. Half of the ownerships that have begun within scoreLagMax go
// first, because they are the likely cause of the low score. If all did, a chain that makes every owner low would be
// passed around for ever. For the same reason, each ownership of a chain has a hash of its own.
//
// If the owner's score has fallen to about 0, its new ownerships go last instead. One of them would probably overwhelm
// the next owner too, and each hand-over interrupts the clients of that busy chain.
//
// Within each group, the chains with the fittest next owner go first. A node that is barely better would often be the
// next one to fall below the floor.
func (p *pass) examineOwnersInOrder(chains []*placement.Chain) {
	var first, others, last []handOverCandidate
	for _, c := range chains {
		o := p.view.Owner(c.ID)
		hash := rand.NewPCG(chainset.Hash(c.ID), o.Token).Uint64()
		x := handOverCandidate{chain: c, nextScore: p.expectedNextScore(c), hash: hash}
		switch isNew := p.Now.Sub(o.Since) < scoreLagMax; {
		case isNew && p.scoreAsOwner(c, o.Node).Float() < overwhelmedBelow:
			last = append(last, x)
		case isNew && hash%2 == 0:
			first = append(first, x)
		default:
			others = append(others, x)
		}
	}
	for _, group := range [][]handOverCandidate{first, others, last} {
		slices.SortFunc(group, func(a, b handOverCandidate) int {
			return cmp.Or(cmp.Compare(b.nextScore, a.nextScore), cmp.Compare(a.hash, b.hash))
		})
		for _, x := range group {
			if p.isPlanFull() {
				return
			}
			p.examineOwner(x.chain)
		}
	}
}

// expectedNextScore returns the score of the chain's fittest holder, whether or not that node can take over now. It
// subtracts the estimated effect of the node's last round of taking chains, if the score may not show that yet.
// The state does not say whether that round brought copies or ownerships, so both count alike.
func (p *pass) expectedNextScore(c *placement.Chain) float64 {
	var fittest NodeID
	best := placement.NoScore
	for i := range c.Holders {
		if score := p.scoreAsOwner(c, c.Holders[i].Node); score > best {
			fittest, best = c.Holders[i].Node, score
		}
	}
	n := p.view.Node(fittest)
	if n == nil || p.Now.Sub(n.Intake.At) >= scoreLagMax {
		return best.Float()
	}
	usuallyOwned := max(relief.Chains(p.view, fittest, false)/len(c.Holders), 1)
	return best.Float() - scoreDropPerShare*float64(n.Intake.Given)/float64(usuallyOwned)
}
