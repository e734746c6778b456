package leases

import (
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/internal/smooth"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When loads are committed. The thresholds are those for the chains of nodes
// (docs/concepts/scoring.md#measured-load).
const (
	loadsEvery  = 10 * time.Second // at most
	loadsAfter  = 3 * time.Second  // a change must have lasted, so that it rests on several readings
	loadChange  = 1.0 / 4          // of the committed load
	loadOfShare = 1.0 / 100        // of the mean load of a worker
)

// loads are the loads that workers have reported in this term. Only what the leader commits of them counts.
type loads struct {
	averages  map[placement.ChainID]average
	changed   ranked.Set[placement.ChainID, placement.Time] // since when they differ enough from the state
	committed placement.Time                                // changes up to then have been proposed, or are being
}

// average is the smoothed load of a chain.
type average struct {
	value    float64
	at       placement.Time // of the last reading
	readings int            // 0 = it began at a committed load
}

func newLoads() loads { return loads{averages: map[placement.ChainID]average{}} }

func (l *loads) forget(id placement.ChainID) {
	delete(l.averages, id)
	l.changed.Delete(id)
}

// measure adds a reading of a chain's owner.
func (s *steward) measure(p *pool, reading sessions.Load) {
	if reading.Value < 0 || reading.Value > placement.LoadMax {
		return
	}
	l, id := &s.loads, reading.Chain
	committed, measured := s.view.Measured(id)
	a, known := l.averages[id]
	if !known {
		a = average{value: float64(committed.Value), at: s.now}
	}
	weight := smooth.LoadWeight(s.now.Sub(a.at))
	if a.readings > 0 || !measured { // the first readings count alike
		a.readings++
		weight = max(weight, 1/float64(a.readings))
	}
	a.value, a.at = a.value+(float64(reading.Value)-a.value)*weight, s.now
	l.averages[id] = a

	least := max(float64(committed.Value)*loadChange, s.index.Pool(p.id).MeanLoad()*loadOfShare, 1)
	switch {
	case measured && math.Abs(a.value-float64(committed.Value)) < least:
		l.changed.Delete(id)
	case !l.changed.Has(id):
		l.changed.Put(id, s.now)
	}
}

// commitLoads commits the loads that have changed enough. Many take several passes. If one fails, the next
// reading marks the chain again.
func (s *steward) commitLoads(r *Round) {
	l := &s.loads
	if s.now.Sub(l.committed) >= loadsEvery && len(l.changed.UpTo(s.now.Add(-loadsAfter), 1)) > 0 {
		l.committed = s.now
	}
	addItems(r, "measured", l.changed.UpTo(l.committed, passChainsMax), func(part []placement.ChainID) fsm.Body {
		body := &fsm.SetLoads{Chains: part}
		for _, id := range part {
			body.Loads = append(body.Loads, int64(math.Round(l.averages[id].value)))
			l.changed.Delete(id)
		}
		return body
	})
}
