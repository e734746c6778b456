package scorer

import (
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// unknown is what a node that does not hold the chain gets for something that is known only of
// other nodes. It does not repel copies, but a node that reports nothing must not attract them.
const unknown = 0.5

// fitness returns how fit node i is for chains with those preferences, from 0 to 1: its weight
// times the worse of nearness and atMost, which includes its health.
func (b *bound) fitness(w *preferences, i int, held bool, atMost float64) float64 {
	n := &b.nodes[i]
	worst := min(atMost, b.nearness(w, i, held))
	if n.doubt != "" && !held {
		worst = min(worst, unknown)
	}
	if n.slow != nil {
		worst = min(worst, b.slowness(n, held))
	}
	return n.weight * worst
}

// slowLasts is how long a node is slow before its copies leave. The condition outlasts its cause by half
// of that, and a hiccup must move no data.
const slowLasts = time.Minute

// slowness is the health of a node whose disk or link is slow. For the copies that it has, that is above
// the default floor at first.
func (b *bound) slowness(n *node, held bool) float64 {
	if held && b.view.Now.Sub(n.slow.Since) < slowLasts {
		return 0.6
	}
	return slow
}

// slow is the health of a slow node.
const slow = 0.25

// customScore returns the custom score of n for the current chain, or 1 if there is none.
func (b *bound) customScore(n *node) (score float64, known bool) {
	if b.custom.Score != nil {
		value, ok := b.custom.Score(b.current.Chain, n.Node)
		if s, finite := placement.ScoreOf(value); ok && finite {
			return s.Float(), true
		}
	}
	return 1, false
}

// nearness returns how near node i is to the nodes that a chain wants to be near to.
func (b *bound) nearness(w *preferences, i int, held bool) float64 {
	if w == nil || !w.anchored {
		return 1
	}
	if rtt, known := b.distance(w, i); known {
		return near(rtt)
	} else if held {
		return 1
	}
	return unknown
}

// Constants of near.
const (
	nearUntil = 5 * time.Millisecond   // round trip within a site or a town
	farFrom   = 300 * time.Millisecond // round trip halfway around the globe
	far       = 0.3
)

// near is 1 up to a round trip of 5 ms, and falls with its logarithm to 0.3 at 300 ms, because the
// ratio of round trips matters, not their difference. It reaches the default floor at 93 ms, which
// is another continent. Beyond 300 ms it stays at 0.3: a distant copy is slow, but not useless.
func near(rtt time.Duration) float64 {
	if rtt <= nearUntil {
		return 1
	}
	steps := math.Log(float64(rtt)/float64(nearUntil)) / math.Log(float64(farFrom)/float64(nearUntil))
	return 1 - (1-far)*min(steps, 1)
}

// bar ranks the fitness of nodes for one copy.
type bar struct {
	floor, gap placement.Score
	from       placement.Score // the fitness of the copy's node
}

// rank is 0 for nodes that reach the floor. For a copy on a node that does not, only those that are
// better by the gap have a lower rank than its own, so that noise moves nothing. And no copy goes
// further below the floor.
func (b bar) rank(fitness float64) int32 {
	q := placement.Score(fitness*float64(placement.ScoreOne) + 0.5)
	switch gains := q > b.from+b.gap; {
	case q >= b.floor && (gains || b.from >= b.floor):
		return 0
	case gains:
		return 1
	case q >= b.from:
		return 2
	}
	return 3
}

// over returns 1 if n has more than a capacity. Of the named resources, only those that a takes
// count, or all if a is nil.
func (n *node) over(a amounts) int32 {
	for k, g := range n.gauges {
		if g.use > g.limit && (k == resourceBytes || a == nil || a[k] > 0) {
			return 1
		}
	}
	return 0
}

// full returns 1 if the disk of n is full with that many more bytes.
func (n *node) full(more int64) int32 {
	if n.gauges[resourceBytes].use+more > n.fullAt {
		return 1
	}
	return 0
}
