package reconcile

import (
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// LoadsEvery is the minimum time between two log entries with loads.
const LoadsEvery = 10 * time.Second

// LoadLog decides which measured loads go into the log, and computes their moving averages
// (docs/concepts/scoring.md#measured-load). A new leader's LoadLog continues from the committed averages. It is
// not safe for concurrent use.
type LoadLog struct {
	chains     map[placement.ChainID]*trackedLoad
	unsent     map[placement.ChainID]bool // chains whose load or average must be committed
	proposedAt placement.Time             // when an entry was last proposed, or the term began
	updatedAt  placement.Time             // when the averages were last updated
	converged  bool                       // the averages have reached the latest loads, and need no updates
	noise      float64                    // how far the median node's load usually is from its average, as a share
	termStart  placement.Time             // when the term began
}

// NewLoadLog returns the LoadLog of a term that begins now. It proposes nothing for [LoadsEvery], so that
// every node has sent its loads by the first entry.
func NewLoadLog(now placement.Time) *LoadLog {
	return &LoadLog{
		chains: map[placement.ChainID]*trackedLoad{}, unsent: map[placement.ChainID]bool{},
		termStart: now, proposedAt: now, updatedAt: now,
	}
}

// Ready reports whether [LoadLog.Next] may be called.
func (l *LoadLog) Ready(now placement.Time) bool { return now.Sub(l.proposedAt) >= LoadsEvery }

// Wake returns when [LoadLog.Next] has something to do without new loads, or Never.
func (l *LoadLog) Wake(v *placement.View) placement.Time {
	switch {
	case len(l.unsent) > 0:
		return l.proposedAt.Add(LoadsEvery)
	case l.converged || halfLifeOf(v) == 0 || v.Averages.Chains == nil:
		return placement.Never
	}
	return max(l.updatedAt.Add(updateInterval(v)), l.proposedAt.Add(LoadsEvery))
}

// Next takes the loads that have been measured since the last call. It returns the operation to commit, or
// nil, and the chains in it.
func (l *LoadLog) Next(v *placement.View, now placement.Time, measured map[placement.ChainID]int64) (
	fsm.Body, []placement.ChainID,
) {
	if l.converged || halfLifeOf(v) == 0 {
		l.updatedAt = now // the averages were at rest, so the time since their last update must not count
	}
	l.record(v, now, measured)
	variation := v.Averages.Variation
	if halfLifeOf(v) > 0 && !l.converged && now.Sub(l.updatedAt) >= updateInterval(v) {
		variation = l.updateAverages(v, now)
	}
	body := l.takeUnsent(v)
	body.Variation = variation
	if len(body.Chains) == 0 && (variation == 0) == (v.Averages.Variation == 0) {
		return nil, nil
	}
	l.proposedAt = now
	if halfLifeOf(v) == 0 {
		return &fsm.SetLoads{Chains: body.Chains, Loads: body.Loads}, body.Chains
	}
	return body, body.Chains
}

// record stores new loads.
func (l *LoadLog) record(v *placement.View, now placement.Time, measured map[placement.ChainID]int64) {
	if len(measured) == 0 {
		return
	}
	l.converged = false
	for _, id := range slices.Sorted(maps.Keys(measured)) {
		t := l.chains[id]
		if _, known := v.Measured(id); !known || halfLifeOf(v) == 0 {
			t = &trackedLoad{average: float64(measured[id])} // the average starts at the measured load
			if !known {
				t.startedAt = now
			}
			l.chains[id] = t
		} else if t == nil {
			t = l.resume(v, id)
		}
		t.latest = measured[id]
	}
	for _, id := range scheduler.ChangedLoads(v, measured) {
		l.chains[id].urgent = true
		l.unsent[id] = true
	}
	if len(l.chains) > 2*(v.Chains.Len()+len(measured)) {
		maps.DeleteFunc(l.chains, func(id placement.ChainID, _ *trackedLoad) bool { return v.Chain(id) == nil })
	}
}

// resume starts to track a chain from its committed load and average.
func (l *LoadLog) resume(v *placement.View, id placement.ChainID) *trackedLoad {
	load, _ := v.Measured(id)
	average, _ := v.Averages.Chains.Get(id)
	l.chains[id] = &trackedLoad{latest: load.Value, average: float64(average.Value)}
	return l.chains[id]
}

// takeUnsent returns an operation with as many unsent loads as fit into one entry, and marks them as sent. Urgent
// loads come first.
func (l *LoadLog) takeUnsent(v *placement.View) *fsm.SetAverages {
	var urgent, others []placement.ChainID
	for _, id := range slices.Sorted(maps.Keys(l.unsent)) {
		switch _, measured := v.Measured(id); {
		case v.Chain(id) != nil && l.chains[id].urgent:
			urgent = append(urgent, id)
		case measured:
			others = append(others, id)
		default: // the chain has been deleted
			delete(l.unsent, id)
		}
	}
	body := &fsm.SetAverages{}
	bytes := 0
	for _, id := range append(urgent, others...) {
		bytes += len(id) + 21
		if bytes > fsm.BatchBytesMax/2 || len(body.Chains) == fsm.ItemsMax {
			break
		}
		t := l.chains[id]
		load, _ := v.Measured(id)
		if t.urgent || t.isFarFrom(load.Value) {
			load.Value = t.latest
		}
		body.Chains = append(body.Chains, id)
		body.Loads = append(body.Loads, load.Value)
		body.Averages = append(body.Averages, t.rounded())
		t.urgent = false
		delete(l.unsent, id)
	}
	return body
}
