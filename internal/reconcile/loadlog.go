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

// LoadLog decides which measured loads go into the log, and computes their slow averages
// (docs/concepts/scoring.md#measured-load). A new leader's LoadLog goes on from the committed averages.
// It must be used by one goroutine.
type LoadLog struct {
	chains  map[placement.ChainID]*trackedLoad
	unsent  map[placement.ChainID]bool // chains whose load or average must be committed
	checked placement.Time             // when an entry was last proposed, or the term began
	stepped placement.Time             // when the averages last advanced
	settled bool                       // the averages are as near to their loads as matters
	noise   float64                    // the slow average of how far the median node is from its own, as a share
	began   placement.Time             // the term
}

// NewLoadLog returns the LoadLog of a term that begins now. It proposes nothing for [LoadsEvery], so that
// every node has sent its loads by the first entry.
func NewLoadLog(now placement.Time) *LoadLog {
	return &LoadLog{
		chains: map[placement.ChainID]*trackedLoad{}, unsent: map[placement.ChainID]bool{},
		began: now, checked: now, stepped: now,
	}
}

// Ready reports whether [LoadLog.Next] may be called.
func (l *LoadLog) Ready(now placement.Time) bool { return now.Sub(l.checked) >= LoadsEvery }

// Wake returns when [LoadLog.Next] has something to do without new loads, or Never.
func (l *LoadLog) Wake(v *placement.View) placement.Time {
	switch {
	case len(l.unsent) > 0:
		return l.checked.Add(LoadsEvery)
	case l.settled || halfLifeOf(v) == 0 || v.Averages.Chains == nil:
		return placement.Never
	}
	return max(l.stepped.Add(stepOf(v)), l.checked.Add(LoadsEvery))
}

// Next takes the loads that have been measured since the last call. It returns the operation to commit, or
// nil, and the chains in it.
func (l *LoadLog) Next(v *placement.View, now placement.Time, measured map[placement.ChainID]int64) (
	fsm.Body, []placement.ChainID,
) {
	if l.settled || halfLifeOf(v) == 0 {
		l.stepped = now // no average has changed in the time before
	}
	l.record(v, now, measured)
	variation := v.Averages.Variation
	if halfLifeOf(v) > 0 && !l.settled && now.Sub(l.stepped) >= stepOf(v) {
		variation = l.step(v, now)
	}
	body := l.take(v)
	body.Variation = variation
	if len(body.Chains) == 0 && (variation == 0) == (v.Averages.Variation == 0) {
		return nil, nil
	}
	l.checked = now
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
	l.settled = false
	for _, id := range slices.Sorted(maps.Keys(measured)) {
		t := l.chains[id]
		if _, known := v.Measured(id); !known || halfLifeOf(v) == 0 {
			t = &trackedLoad{average: float64(measured[id])} // a first load counts at once
			if !known {
				t.first = now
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

// resume begins to track a measured chain where the state is.
func (l *LoadLog) resume(v *placement.View, id placement.ChainID) *trackedLoad {
	load, _ := v.Measured(id)
	average, _ := v.Averages.Chains.Get(id)
	l.chains[id] = &trackedLoad{latest: load.Value, average: float64(average.Value)}
	return l.chains[id]
}

// take returns as much of what is unsent as fits one entry. Loads that hand-overs wait for come first.
func (l *LoadLog) take(v *placement.View) *fsm.SetAverages {
	var urgent, others []placement.ChainID
	for _, id := range slices.Sorted(maps.Keys(l.unsent)) {
		switch _, measured := v.Measured(id); {
		case v.Chain(id) != nil && l.chains[id].urgent:
			urgent = append(urgent, id)
		case measured:
			others = append(others, id)
		default: // it has been deleted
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
		if t.urgent || t.outdates(load.Value) {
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
