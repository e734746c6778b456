package worker

import (
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// keysMax is how many chains each map of keys holds. Callers choose the keys, so there may be any number.
const keysMax = 1024

// keys has the failures of chains on demand that never came up. Any caller can cause these with a wrong key, so
// they count against the worker only with further evidence (docs/internals/rules.md#w21).
type keys struct {
	failed map[placement.ChainID]time.Duration // when each last did; only since the last run that was sound
	worked map[placement.ChainID]struct{}      // chains that have been sound here
	fault  string                              // the leader's last word; see api.SyncAnswer
	// openUntil is when the leader will know whether the last of the chains works elsewhere.
	openUntil time.Duration
}

// fail records a failure after an attempt of that length.
func (k *keys) fail(chain placement.ChainID, lasted, now time.Duration) {
	k.failed = withRoom(k.failed)
	k.failed[chain] = now
	k.openUntil = max(k.openUntil, now+2*lasted+spareAfter)
}

// work records a run that was sound.
func (k *keys) work(chain placement.ChainID) {
	clear(k.failed)
	k.worked = withRoom(k.worked)
	k.worked[chain] = struct{}{}
}

// withRoom returns a map with room for another chain. If m is full, it loses any one.
func withRoom[V any](m map[placement.ChainID]V) map[placement.ChainID]V {
	if m == nil {
		return map[placement.ChainID]V{}
	}
	if len(m) >= keysMax {
		for chain := range m {
			delete(m, chain)
			break
		}
	}
	return m
}

func (r *record) noteFault(fault string) {
	r.mu.Lock()
	defer r.mu.Unlock()
	r.keys.fault = fault
}

// doubts counts the failures in keys that speak against the worker.
type doubts struct{ all, recent int }

// doubts judges the failures in keys, given how many chains run steadily. The caller must hold r.mu.
func (r *record) doubts(steady int, now time.Duration) (d doubts) {
	blamed := r.keys.fault == api.FaultWorker
	if !blamed && (steady > 0 || r.keys.fault == api.FaultKeys) {
		return d
	}
	up := map[placement.ChainID]bool{}
	for x := range r.running {
		up[x.chain] = r.isSteady(x, now)
	}
	for chain, at := range r.keys.failed {
		_, worked := r.keys.worked[chain]
		if up[chain] || (r.everSound && !worked && !blamed) {
			continue
		}
		d.all++
		if now-at < recentFor {
			d.recent++
		}
	}
	return d
}
