package reconcile

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/smooth"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Thresholds for differences in load. A share is a fraction of the mean load of a node.
const (
	// driftShare is how far the averages may drift from their committed values before the leader commits them again.
	// A failover therefore loses no more than that.
	driftShare = 0.005
	// A shift is a real change of load, as opposed to noise. A node's load has shifted if it differs from its average
	// by more than shiftShare, and by more than shiftNoiseFactor times the usual difference on the median node. If
	// the shift lasts for the half-life divided by shiftTimeDivisor, the averages of the chains that caused it
	// restart, so that they catch up quickly.
	shiftShare       = 0.3
	shiftNoiseFactor = 15
	shiftTimeDivisor = 6
)

// steadyPercent is the variation below which loads count as steady.
const steadyPercent = 2

// trackedLoad is the latest measured load of a chain and its moving average, both in thousandths.
type trackedLoad struct {
	latest       int64
	average      float64
	urgent       bool           // the latest load is so far from the committed one that hand-overs need it
	startedAt    placement.Time // when the average started; Never = in an earlier term
	shiftedSince placement.Time // when a shift of the load was first seen; Never = no shift
}

func (t *trackedLoad) rounded() int64 { return int64(math.Round(t.average)) }

// isFarFrom reports whether the latest load and the average are both above, or both below, a committed load by
// more than a quarter. The planning of hand-overs needs the new load then, even if the chain is small.
func (t *trackedLoad) isFarFrom(load int64) bool {
	return min(t.latest, t.rounded())-load > load/4 || load-max(t.latest, t.rounded()) > load/4
}

// sampleWeight returns the weight of a new sample in a moving average. first is when the average started; Never
// means long ago. A young average is the plain mean of its samples, because the first sample may be far off: a
// chain that has just been created often has no load.
func sampleWeight(now, first placement.Time, passed, halfLife time.Duration) float64 {
	weight := smooth.Weight(passed, halfLife)
	if first == placement.Never {
		return weight
	}
	return max(weight, passed.Seconds()/(now.Sub(first)+passed).Seconds())
}

// restartIfShifted restarts the average if the load has stayed far from it. nodeShifted says whether the load of
// one of the chain's nodes has shifted. That only starts the wait, because the chain may move meanwhile.
func (t *trackedLoad) restartIfShifted(now placement.Time, halfLife time.Duration, nodeShifted bool) {
	latest := float64(t.latest)
	switch far := math.Abs(latest-t.average) > max(latest, t.average)/4; {
	case !far:
		t.shiftedSince = placement.Never
	case t.shiftedSince == placement.Never && nodeShifted:
		t.shiftedSince = now
	case t.shiftedSince != placement.Never && now.Sub(t.shiftedSince) >= halfLife/shiftTimeDivisor:
		t.shiftedSince = placement.Never
		t.startedAt = now
	}
}

// halfLifeOf returns the half-life of the moving averages of loads, or 0 if the cluster keeps no averages.
func halfLifeOf(v *placement.View) time.Duration {
	if v.FeatureLevel < feature.Steady {
		return 0
	}
	return v.Config.LoadHalfLife.Duration()
}

// updateInterval returns the time between two updates of the moving averages.
func updateInterval(v *placement.View) time.Duration { return min(halfLifeOf(v)/4, time.Minute) }

// updateAverages adds the latest loads to the moving averages, and marks for commit the averages that have drifted
// too far from the state. It returns how far the loads are from their averages, in percent of the total load, or 0
// if the loads are steady.
func (l *LoadLog) updateAverages(v *placement.View, now placement.Time) (variation uint8) {
	passed := now.Sub(l.updatedAt)
	l.updatedAt = now
	l.converged = true
	if v.Averages.Chains == nil {
		return 0
	}
	drifts, gaps := newDifferences(v), newDifferences(v)
	v.Averages.Chains.Ascend("", func(id placement.ChainID, committed placement.Load) bool {
		t := l.chains[id]
		if t == nil {
			t = l.resume(v, id)
		}
		t.average += (float64(t.latest) - t.average) * sampleWeight(now, t.startedAt, passed, halfLifeOf(v))
		drifts.add(id, t.rounded()-committed.Value, committed.Owner)
		gaps.add(id, t.latest-t.rounded(), committed.Owner)
		return true
	})
	for _, d := range drifts.list {
		if drifts.exceeds(d, driftShare) {
			l.unsent[d.chain.ID] = true
		}
	}
	l.noise += (gaps.median() - l.noise) * sampleWeight(now, l.termStart, passed, halfLifeOf(v))
	shift := max(shiftShare, shiftNoiseFactor*l.noise)
	for _, d := range gaps.list {
		l.converged = l.converged && !gaps.exceeds(d, driftShare)
		l.chains[d.chain.ID].restartIfShifted(now, halfLifeOf(v), gaps.exceeds(d, shift))
	}
	percent := 100 * gaps.total / max(float64(v.Averages.Total.Load), 1)
	if l.converged || percent < steadyPercent {
		return 0
	}
	return uint8(min(percent, 100))
}

// differences compares two load values of each chain, such as the latest load and the average, and sums the
// differences for each node. In those sums the noise of many small chains cancels out, while a change that they
// have in common adds up.
type differences struct {
	view         *placement.View
	meanNodeLoad float64 // mean load of a node, in units of chain weight
	list         []difference
	total        float64 // sum of the absolute differences
	onNode       map[placement.NodeID]int64
}

type difference struct {
	chain *placement.Chain
	delta int64
}

func newDifferences(v *placement.View) *differences {
	x := &differences{view: v, onNode: map[placement.NodeID]int64{}}
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		x.meanNodeLoad += float64(v.Usage(id).Weight+v.Averages.Excess(id)) / float64(v.Nodes.Len())
		return true
	})
	return x
}

func (x *differences) add(id placement.ChainID, delta int64, owner placement.NodeID) {
	if delta == 0 {
		return
	}
	c := x.view.Chain(id)
	x.list = append(x.list, difference{c, delta})
	x.total += math.Abs(float64(delta))
	for _, h := range c.Holders {
		x.onNode[h.Node] += placement.Load{Value: delta, Owner: owner}.On(c, h.Node)
	}
}

// shareOf returns the size of a difference as a share of a node's mean load.
func (x *differences) shareOf(delta int64) float64 {
	return float64(x.view.Averages.WeightOf(max(delta, -delta))) / max(x.meanNodeLoad, 1)
}

// median returns the median of the nodes' summed differences, as a share of a node's mean load. Only nodes with
// measured chains count. If their number is even, it returns the lower of the middle two.
func (x *differences) median() float64 {
	var shares []float64
	x.view.Averages.Nodes.Ascend("", func(id placement.NodeID, _ placement.LoadTotal) bool {
		shares = append(shares, x.shareOf(x.onNode[id]))
		return true
	})
	if len(shares) == 0 {
		return 0
	}
	slices.Sort(shares)
	return shares[(len(shares)-1)/2]
}

// exceeds reports whether a difference is more than a share of a node's mean load, by itself or together with
// the others on one of the chain's nodes.
func (x *differences) exceeds(d difference, share float64) bool {
	large := func(delta int64) bool { return x.shareOf(delta) > share }
	onNode := func(h placement.Holder) bool { return large(x.onNode[h.Node]) }
	return large(d.delta) || slices.ContainsFunc(d.chain.Holders, onNode)
}
