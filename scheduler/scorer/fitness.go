package scorer

import (
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// unknownFitness caps the fitness of a possible target that lacks a figure which other nodes report. A node that
// reports nothing keeps its copies, but must not attract new ones.
const unknownFitness = 0.5

// fitness returns the fitness of node i, from 0 to 1: its node weight times its worst other component. atMost is
// the lowest of the components that the caller knows, such as health. held says whether the node already has the
// copy.
func (b *passScores) fitness(w *preferences, i int, held bool, atMost float64) float64 {
	n := &b.nodes[i]
	worst := min(atMost, b.nearness(w, i, held))
	if n.unknownComponent != "" && !held {
		worst = min(worst, unknownFitness)
	}
	if n.slow != nil {
		worst = min(worst, b.slowNodeHealth(n, held))
	}
	return n.weight * worst
}

// slowEvictAfter is how long a node must be slow before its copies leave. A hiccup must move no data, although the
// condition stays set for half this time after its cause has ended.
const slowEvictAfter = time.Minute

// slowNodeHealth returns the health of a node whose disk or link is slow. For the copies that the node already has,
// the health stays above the default floor until slowEvictAfter has passed.
func (b *passScores) slowNodeHealth(n *node, held bool) float64 {
	if held && b.view.Now.Sub(n.slow.Since) < slowEvictAfter {
		return 0.6
	}
	return slowHealth
}

// slowHealth is the health of a slow node.
const slowHealth = 0.25

// customScore returns the custom score of n for the current chain, or 1 if there is none.
func (b *passScores) customScore(n *node) (score float64, known bool) {
	if b.custom.Score != nil {
		value, ok := b.custom.Score(b.current.Chain, n.Node)
		if s, finite := placement.ScoreOf(value); ok && finite {
			return s.Float(), true
		}
	}
	return 1, false
}

// nearness returns how near node i is to the nodes that a chain wants to be near to.
func (b *passScores) nearness(w *preferences, i int, held bool) float64 {
	if w == nil || !w.hasRTTs {
		return 1
	}
	if rtt, known := b.distance(w, i); known {
		return near(rtt)
	} else if held {
		return 1
	}
	return unknownFitness
}

// The curve that maps a round trip to a score; see the function near.
const (
	nearUntil = 5 * time.Millisecond   // round trip within a site or a town
	farFrom   = 300 * time.Millisecond // round trip halfway around the globe
	farScore  = 0.3
)

// near is 1 up to a round trip of 5 ms, and falls with its logarithm to 0.3 at 300 ms, because the
// ratio of round trips matters, not their difference. It reaches the default floor at 93 ms, which
// is another continent. Beyond 300 ms it stays at 0.3: a distant copy is slow, but not useless.
func near(rtt time.Duration) float64 {
	if rtt <= nearUntil {
		return 1
	}
	steps := math.Log(float64(rtt)/float64(nearUntil)) / math.Log(float64(farFrom)/float64(nearUntil))
	return 1 - (1-farScore)*min(steps, 1)
}

// fitnessBar holds the thresholds by which the fitness of nodes is ranked for one copy.
type fitnessBar struct {
	floor, gap placement.Score
	current    placement.Score // the fitness of the copy's node
}

// rank sorts a node's fitness into classes from 0 (best) to 3. Normally, all nodes that reach the floor have rank
// 0. If the copy's own node is below the floor, a node ranks better only if it is fitter by more than the gap, so
// that noise moves nothing. A node below the floor that is less fit than the copy's own ranks last.
func (b fitnessBar) rank(fitness float64) int32 {
	q := placement.Score(fitness*float64(placement.ScoreOne) + 0.5)
	switch gains := q > b.current+b.gap; {
	case q >= b.floor && (gains || b.current >= b.floor):
		return 0
	case gains:
		return 1
	case q >= b.current:
		return 2
	}
	return 3
}

// overCapacityRank returns 1 if the node exceeds one of its capacities, and otherwise 0. A named resource counts
// only if the given amounts use it, or if they are nil.
func (n *node) overCapacityRank(a amounts) int32 {
	for k, g := range n.gauges {
		if g.use > g.limit && (k == resourceBytes || a == nil || a[k] > 0) {
			return 1
		}
	}
	return 0
}

// fullDiskRank returns 1 if the node's disk would be full after adding that many bytes, and otherwise 0.
func (n *node) fullDiskRank(more int64) int32 {
	if n.gauges[resourceBytes].use+more > n.fullAt {
		return 1
	}
	return 0
}
