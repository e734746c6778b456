package chainindex

import (
	"cmp"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

func isRevoked(o *placement.Owner) bool { return !o.Vacant() && o.Revoked }

// RevokedByPool returns one chain of each pool that a worker has not given back in time. It looks at
// the first ExplainedMax of all.
func (ix *Index) RevokedByPool(v *fsm.View) map[placement.PoolID]*placement.Chain {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	first := map[placement.PoolID]*placement.Chain{}
	for _, id := range firstOf(&ix.revoked) {
		// The index may have seen a later view.
		if c := v.Chain(id); c != nil && isRevoked(v.Owner(id)) && first[c.Spec.Pool] == nil {
			first[c.Spec.Pool] = c
		}
	}
	return first
}

// When a chain of a pool counts as failing.
const (
	FailingFrom = 3           // times that a chain was given up
	FailingFor  = time.Minute // after the end of a backoff
)

// GivenUp returns how often workers have lately given a chain up without having been asked. o may be nil.
func GivenUp(o *placement.Owner, now placement.Time) (times int) {
	if o == nil {
		return 0
	}
	for _, b := range o.Backoffs {
		if now < b.Until.Add(FailingFor) {
			times += b.Failures
		}
	}
	return times
}

// FailingByPool returns one chain of each pool that workers give up again and again. It looks at the
// first ExplainedMax of all, and forgets those that have recovered.
func (ix *Index) FailingByPool(v *fsm.View, now placement.Time) map[placement.PoolID]placement.ChainID {
	ix.mu.Lock()
	defer ix.mu.Unlock()
	ix.advance(v)
	first := map[placement.PoolID]placement.ChainID{}
	for _, id := range firstOf(&ix.failing) {
		switch o := v.Owner(id); {
		case GivenUp(o, now) >= FailingFrom:
			first[o.Pool] = cmp.Or(first[o.Pool], id)
		case v.Index == ix.index: // else the index has seen a later view
			ix.failing.Delete(id)
		}
	}
	return first
}

// recordsMax is how far [DroppedByPool] reads the history.
const recordsMax = 4096

// DroppedByPool returns the keys of each pool that were given up lately, and deleted more than once: their chains,
// once for each recent failure. A key of a scanner is deleted only once (docs/internals/rules.md#w21).
func DroppedByPool(v *fsm.View, now placement.Time) map[placement.PoolID][]placement.ChainID {
	var failures []placement.Decision
	deletions, seen := map[placement.ChainID]int{}, 0
	v.Decisions(v.Decided()+1, func(r *placement.Record) bool {
		recent := now.Sub(r.At) < FailingFor
		switch d := r.Decision; {
		case d.Reason.Name == placement.ReasonIdle:
			deletions[d.Chain]++
		case d.Reason.Name == placement.ReasonGaveUp && recent:
			failures = append(failures, d)
		}
		seen++
		return seen < recordsMax && (recent || len(failures) > 0)
	})
	dropped := map[placement.PoolID][]placement.ChainID{}
	for _, d := range failures {
		// A failing worker has a finding of its own.
		if w := v.WorkerAt(d.From); w != nil && w.Condition(placement.WorkerFailing) == nil && deletions[d.Chain] > 1 {
			dropped[w.Pool] = append(dropped[w.Pool], d.Chain)
		}
	}
	return dropped
}
