package leader

import (
	"cmp"

	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownerTimes observes in the committed state how long chains are without an owner, and how long
// hand-overs take. It sees what ends during one term, and nothing of pools.
type ownerTimes struct {
	seen  *fsm.View
	asked map[placement.ChainID]placement.Time // when the hand-overs that have not ended were requested
}

// observe adds what has happened since the last call.
func (o *ownerTimes) observe(view *fsm.View, m *metrics.Metrics) {
	old := o.seen
	if o.seen = view; old == nil {
		o.asked = map[placement.ChainID]placement.Time{}
		return
	}
	if !old.NodesOwn() && !view.NodesOwn() {
		return
	}
	lost := map[placement.ChainID]placement.Time{} // since the last call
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
			o.asked[chain] = r.At
		case placement.KindRelease, placement.KindExpire:
			if lost[chain] = r.At; view.Owner(chain) == nil { // it needs no other owner
				delete(o.asked, chain)
			}
		case placement.KindGrant:
			since, known := lost[chain]
			if was := old.Owner(chain); !known && was != nil {
				since, known = was.Since, true
			}
			if known {
				m.VacantSeconds.Observe(r.At.Sub(since).Seconds())
			}
			if asked, planned := o.asked[chain]; planned {
				m.HandoverSeconds.Observe(r.At.Sub(asked).Seconds())
				delete(o.asked, chain)
			}
		default:
		}
		return true
	})
}
