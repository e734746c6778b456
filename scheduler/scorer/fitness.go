package scorer

import (
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// unknownFitness caps the fitness of a target that does not report a measurement that other nodes report. Such a
// node keeps its copies, but must not attract new ones.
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
	if n.slowCondition != nil {
		worst = min(worst, b.slowNodeHealth(n, held))
	}
	return n.weight * worst
}

// slowEvictAfter is how long a node must be marked slow before its copies leave. The mark outlasts its cause by
// half this time, so a much shorter delay would move data after every brief slowdown.
const slowEvictAfter = time.Minute

// slowNodeHealth returns the health of a node whose disk or link is slow. For the copies that the node already has,
// the health stays above the default floor until slowEvictAfter has passed.
func (b *passScores) slowNodeHealth(n *node, held bool) float64 {
	if held && b.view.Now.Sub(n.slowCondition.Since) < slowEvictAfter {
		return 0.6
	}
	return slowHealth
}

// slowHealth is the health of a slow node.
const slowHealth = 0.25

// customScore returns the custom score of n for the current chain, or 1 if there is none.
func (b *passScores) customScore(n *node) (score float64, known bool) {
	if b.custom.Score != nil {
		value, ok := b.custom.Score(b.currentChain.Chain, n.Node)
		if s, finite := placement.ScoreOf(value); ok && finite {
			return s.Float(), true
		}
	}
	return 1, false
}

// nearness scores node i, from 0 to 1, by its round trip to the closest node that matches the chain's Spec.Near.
func (b *passScores) nearness(w *preferences, i int, held bool) float64 {
	if w == nil || !w.hasRTTs {
		return 1
	}
	if rtt, known := b.rttToAnchor(w, i); known {
		return rttScore(rtt)
	} else if held {
		return 1
	}
	return unknownFitness
}

// Parameters of the curve by which rttScore maps a round trip to a score.
const (
	nearRTT  = 5 * time.Millisecond   // round trip within a site or a town
	farRTT   = 300 * time.Millisecond // round trip halfway around the globe
	farScore = 0.3
)

// rttScore is 1 up to a round trip of 5 ms, and falls with its logarithm to 0.3 at 300 ms, because the
// ratio of round trips matters, not their difference. It reaches the default floor at 93 ms, which
// is another continent. Beyond 300 ms it stays at 0.3: a distant copy is slow, but not useless.
func rttScore(rtt time.Duration) float64 {
	if rtt <= nearRTT {
		return 1
	}
	steps := math.Log(float64(rtt)/float64(nearRTT)) / math.Log(float64(farRTT)/float64(nearRTT))
	return 1 - (1-farScore)*min(steps, 1)
}

// fitnessThresholds holds the thresholds by which the fitness of nodes is ranked for one copy.
type fitnessThresholds struct {
	floor, gap placement.Score
	ownFitness placement.Score // the fitness of the copy's node
}

// rank sorts a node's fitness into classes from 0 (best) to 3. Normally, all nodes that reach the floor have rank
// 0. If the copy's own node is below the floor, a node ranks better only if it is fitter by more than the gap, so
// that noise moves nothing. A node below the floor that is less fit than the copy's own ranks last.
func (b fitnessThresholds) rank(fitness float64) int32 {
	q := placement.Score(fitness*float64(placement.ScoreOne) + 0.5)
	switch gains := q > b.ownFitness+b.gap; {
	case q >= b.floor && (gains || b.ownFitness >= b.floor):
		return 0
	case gains:
		return 1
	case q >= b.ownFitness:
		return 2
	}
	return 3
}

// overCapacityRank returns 1 if the node exceeds one of its capacities, and otherwise 0. Named resources that the
// given amounts do not use are ignored. With nil amounts, all resources count.
func (n *node) overCapacityRank(a resourceAmounts) int32 {
	for k, g := range n.gauges {
		if g.use > g.limit && (k == resourceBytes || a == nil || a[k] > 0) {
			return 1
		}
	}
	return 0
}

// fullDiskRank returns 1 if the node's disk would be full after adding that many bytes, and otherwise 0.
func (n *node) fullDiskRank(more int64) int32 {
	if n.gauges[resourceBytes].use+more > n.fullAtBytes {
		return 1
	}
	return 0
}
