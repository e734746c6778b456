package fsm

import (
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// flowsMax is the most [Flow] records that the state keeps. In a larger cluster, they serve as a sample.
// Apply depends on this limit.
const flowsMax = 1024

// Flow counts how many chains one node or worker has lost and gained because of user-supplied scores. The
// count ends an hour after its first chain. Snapshots store this type directly. Added in feature level 14.
type Flow struct {
	Node     placement.NodeID `cbor:"1,keyasint"`
	Owners   bool             `cbor:"2,keyasint,omitempty"` // it counts hand-overs, and not moves of copies
	Since    placement.Time   `cbor:"3,keyasint"`
	ScoredBy string           `cbor:"4,keyasint"` // whose score caused the last counted decision
	Lost     int              `cbor:"5,keyasint,omitempty"`
	Got      int              `cbor:"6,keyasint,omitempty"`
	Had      int              `cbor:"7,keyasint,omitempty"` // the most chains that Node had just before losing one

	// SameTable says that pushed tables have caused all these decisions, and that none has changed or expired
	// between its decision and the next one. Added in feature level 15.
	SameTable bool `cbor:"8,keyasint,omitempty"`
}

// Flows returns the [Flow] counts that are still running at the given time. The caller may change the list.
func (v *View) Flows(now placement.Time) []Flow { return recentFlows(v.scoreFlows, now) }

func recentFlows(all []Flow, now placement.Time) []Flow {
	return slices.DeleteFunc(slices.Clone(all), func(f Flow) bool { return now.Sub(f.Since) >= churnWindow })
}

// countScoreDrivenMove counts a decision that a user's score has caused, before it takes effect.
func (t *tx) countScoreDrivenMove(d *placement.Decision) {
	t.scoreFlows = recentFlows(t.scoreFlows, t.now) // returns a clone, so the writes below do not affect views
	owners := d.Kind == placement.KindHandOver
	flowOf := func(node placement.NodeID) *Flow {
		i := slices.IndexFunc(t.scoreFlows, func(f Flow) bool { return f.Node == node && f.Owners == owners })
		if i < 0 {
			if len(t.scoreFlows) == flowsMax {
				return new(Flow)
			}
			i = len(t.scoreFlows)
			sameTable := t.level >= feature.SameTable
			t.scoreFlows = append(t.scoreFlows, Flow{Node: node, Owners: owners, Since: t.now, SameTable: sameTable})
		}
		if !strings.HasPrefix(d.ScoredBy, relief.BySource) { // a scorer's answers may change at any time
			t.scoreFlows[i].SameTable = false
		}
		t.scoreFlows[i].ScoredBy = d.ScoredBy
		return &t.scoreFlows[i]
	}
	v := t.liveViewWithOwners()
	from := flowOf(d.From)
	from.Lost++
	from.Had = max(from.Had, relief.Chains(&v, d.From, owners))
	flowOf(d.To).Got++
}

// notePushInFlows clears [Flow].SameTable for a source whose push changes the scores that count. old may be nil.
func (t *tx) notePushInFlows(old, pushed *placement.ScoreTable) {
	if old != nil && t.now < old.Expires && slices.Equal(old.Rows, pushed.Rows) {
		return
	}
	t.scoreFlows = slices.Clone(t.scoreFlows)
	for i, f := range t.scoreFlows {
		if f.ScoredBy == relief.BySource+pushed.Source {
			t.scoreFlows[i].SameTable = false
		}
	}
}
