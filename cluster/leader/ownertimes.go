package leader

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerMetrics feeds two metrics from the committed state: how long chains are without an owner, and how long
// hand-overs take. It measures those that end during this term, and ignores the chains of pools.
type ownerMetrics struct {
	lastView       *fsm.View
	handOverStarts map[placement.ChainID]placement.Time // when each unfinished hand-over was requested
}

// observe updates the metrics with the changes of owners since the last call.
func (o *ownerMetrics) observe(view *fsm.View, m *metrics.Metrics) {
	old := o.lastView
	o.lastView = view
	if old == nil {
		o.handOverStarts = map[placement.ChainID]placement.Time{}
		return
	}
	if !old.NodesOwn() && !view.NodesOwn() {
		return
	}
	lost := map[placement.ChainID]placement.Time{} // when chains lost their owners, since the last call
	view.ChangedSince(old.Revision, func(c fsm.Change) bool {
		if c.Kind != fsm.ChangeDecision {
			return true
		}
		r := view.Decision(c.Revision)
		if r == nil {
			return true
		}
		if _, _, worker := placement.ParseWorkerNode(cmp.Or(r.Decision.From, r.Decision.To)); worker {
			return true
		}
		chain := r.Decision.Chain
		switch r.Decision.Kind {
		case placement.KindHandOver:
			o.handOverStarts[chain] = r.At
		case placement.KindRelease, placement.KindExpire:
			lost[chain] = r.At
			if view.Owner(chain) == nil { // the chain no longer needs an owner
				delete(o.handOverStarts, chain)
			}
		case placement.KindGrant:
			since, known := lost[chain]
			if was := old.Owner(chain); !known && was != nil {
				since, known = was.Since, true
			}
			if known {
				m.VacantSeconds.Observe(r.At.Sub(since).Seconds())
			}
			if asked, planned := o.handOverStarts[chain]; planned {
				m.HandoverSeconds.Observe(r.At.Sub(asked).Seconds())
				delete(o.handOverStarts, chain)
			}
		default:
		}
		return true
	})
}
