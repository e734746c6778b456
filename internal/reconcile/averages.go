package reconcile

import (
	"math"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/smooth"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Differences of loads, as shares of a node's mean load.
const (
	// A smaller difference does not matter. The state may be that far behind the averages, so a failover loses
	// no more.
	driftShare = 0.005
	// A node has shifted if its load is that far from its average, and shiftNoises times as far as the median
	// node usually is. If that lasts for 1/shiftLasts of the half-life, it is no noise, and the averages of the
	// chains that caused it begin again.
	shiftShare  = 0.3
	shiftNoises = 15
	shiftLasts  = 6
)

// steadyPercent is the variation below which loads count as steady.
const steadyPercent = 2

// trackedLoad is what the leader knows of the load of a chain, in thousandths.
type trackedLoad struct {
	latest  int64
	average float64
	urgent  bool           // latest differs enough from the state for hand-overs
	first   placement.Time // when the average began; Never = in an earlier term
	shifted placement.Time // since when latest is far from the average; Never = it is not
}

func (t *trackedLoad) rounded() int64 { return int64(math.Round(t.average)) }

// outdates reports whether the latest load and the average are both above, or both below, a committed load by more
// than a quarter. Hand-overs must learn of that, even if the chain is too small to matter by itself.
func (t *trackedLoad) outdates(load int64) bool {
	return min(t.latest, t.rounded())-load > load/4 || load-max(t.latest, t.rounded()) > load/4
}

// weightOf returns the weight of a value in an average that began at first, or long ago if that is Never. A young
// average is the plain mean of the values so far, because its first one may be far off: a chain that has just been
// created often has no load.
func weightOf(now, first placement.Time, passed, halfLife time.Duration) float64 {
	weight := smooth.Weight(passed, halfLife)
	if first == placement.Never {
		return weight
	}
	return max(weight, passed.Seconds()/(now.Sub(first)+passed).Seconds())
}

// watchShift lets the average begin again if the chain has been far from it for long. began says whether a node
// of the chain has shifted; the chain may leave that node meanwhile.
func (t *trackedLoad) watchShift(now placement.Time, halfLife time.Duration, began bool) {
	latest := float64(t.latest)
	switch far := math.Abs(latest-t.average) > max(latest, t.average)/4; {
	case !far:
		t.shifted = placement.Never
	case t.shifted == placement.Never && began:
		t.shifted = now
	case t.shifted != placement.Never && now.Sub(t.shifted) >= halfLife/shiftLasts:
		t.shifted = placement.Never
		t.first = now
	}
}

// halfLifeOf returns the half-life of the slow averages, or 0 if the cluster keeps none.
func halfLifeOf(v *placement.View) time.Duration {
	if v.FeatureLevel < feature.Steady {
		return 0
	}
	return v.Config.LoadHalfLife.Duration()
}

// stepOf returns the time between two steps of the averages.
func stepOf(v *placement.View) time.Duration { return min(halfLifeOf(v)/4, time.Minute) }

// step advances the averages, and marks those that have drifted too far from the state. It returns the
// variation of the loads.
func (l *LoadLog) step(v *placement.View, now placement.Time) (variation uint8) {
	passed := now.Sub(l.stepped)
	l.stepped = now
	l.settled = true
	if v.Averages.Chains == nil {
		return 0
	}
	drifts, gaps := newDifferences(v), newDifferences(v)
	v.Averages.Chains.Ascend("", func(id placement.ChainID, committed placement.Load) bool {
		t := l.chains[id]
		if t == nil {
			t = l.resume(v, id)
		}
		t.average += (float64(t.latest) - t.average) * weightOf(now, t.first, passed, halfLifeOf(v))
		drifts.add(id, t.rounded()-committed.Value, committed.Owner)
		gaps.add(id, t.latest-t.rounded(), committed.Owner)
		return true
	})
	for _, d := range drifts.list {
		if drifts.exceeds(d, driftShare) {
			l.unsent[d.chain.ID] = true
		}
	}
	l.noise += (gaps.median() - l.noise) * weightOf(now, l.began, passed, halfLifeOf(v))
	shift := max(shiftShare, shiftNoises*l.noise)
	for _, d := range gaps.list {
		l.settled = l.settled && !gaps.exceeds(d, driftShare)
		l.chains[d.chain.ID].watchShift(now, halfLifeOf(v), gaps.exceeds(d, shift))
	}
	percent := 100 * gaps.total / max(float64(v.Averages.Total.Load), 1)
	if l.settled || percent < steadyPercent {
		return 0
	}
	return uint8(min(percent, 100))
}

// differences has differences between two loads of chains, and their totals on each node. The noise of many small
// chains cancels out there, and a shift of all of them adds up.
type differences struct {
	view   *placement.View
	mean   float64 // the weight of a node
	list   []difference
	total  float64 // of their sizes
	onNode map[placement.NodeID]int64
}

type difference struct {
	chain *placement.Chain
	by    int64
}

func newDifferences(v *placement.View) *differences {
	x := &differences{view: v, onNode: map[placement.NodeID]int64{}}
	v.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		x.mean += float64(v.Usage(id).Weight+v.Averages.Excess(id)) / float64(v.Nodes.Len())
		return true
	})
	return x
}

func (x *differences) add(id placement.ChainID, by int64, owner placement.NodeID) {
	if by == 0 {
		return
	}
	c := x.view.Chain(id)
	x.list = append(x.list, difference{c, by})
	x.total += math.Abs(float64(by))
	for _, h := range c.Holders {
		x.onNode[h.Node] += placement.Load{Value: by, Owner: owner}.On(c, h.Node)
	}
}

// shareOf returns the size of a difference as a share of a node's mean load.
func (x *differences) shareOf(by int64) float64 {
	return float64(x.view.Averages.WeightOf(max(by, -by))) / max(x.mean, 1)
}

// median returns the share of the median node among those with measured chains, the lower of two.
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
	large := func(by int64) bool { return x.shareOf(by) > share }
	onNode := func(h placement.Holder) bool { return large(x.onNode[h.Node]) }
	return large(d.by) || slices.ContainsFunc(d.chain.Holders, onNode)
}
