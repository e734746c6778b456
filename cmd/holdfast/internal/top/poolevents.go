package top

import (
	"cmp"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// poolBurst are decisions of one kind in one pool that followed each other closely.
type poolBurst struct {
	pool, what string
	oldest     *api.Decision
	about      map[string]bool // the workers, or the chains
}

const (
	burstGap = 2 * time.Second // ends a [poolBurst]
	granted  = "got an owner"
	silenced = "fell silent"
)

// poolEvents returns what happened to workers and to the chains of pools. Thousands of decisions are a
// few events.
func (w *world) poolEvents() []event {
	var all []*poolBurst
	open := map[[2]string]*poolBurst{} // by pool and what happened
	for i := range w.Decisions {
		d := &w.Decisions[i]
		pool, what := poolChange(d)
		if what == "" {
			continue
		}
		b := open[[2]string{pool, what}]
		if b == nil || b.oldest.WallTime.Sub(d.WallTime) > burstGap {
			b = &poolBurst{pool: pool, what: what, about: map[string]bool{}}
			all, open[[2]string{pool, what}] = append(all, b), b
		}
		b.oldest, b.about[cmp.Or(d.Chain, string(d.To))] = d, true
	}
	out := make([]event, len(all))
	for i, b := range all {
		n := len(w.Decisions)
		out[i] = b.event(n >= decisionsMax && b.oldest.WallTime.Sub(w.Decisions[n-1].WallTime) <= burstGap)
	}
	return out
}

// poolChange says what a decision did to a worker or a chain of a pool. what is "" for other decisions.
func poolChange(d *api.Decision) (pool, what string) {
	id, _, ok := placement.ParseWorkerNode(placement.NodeID(d.To))
	code, _, _ := strings.Cut(d.Reason, ":")
	switch {
	case !ok || d.Verdict != "accepted":
	case d.Kind == "grant":
		what = granted
	case d.Kind != "worker":
	case code == string(placement.ReasonJoined):
		what = "joined"
	case code == string(placement.ReasonLeaseExpired):
		what = silenced
	default:
		what = "stopped"
	}
	return string(id), what
}

// event says what happened. If the burst is cut, its beginning is older than the decisions that were read.
func (b *poolBurst) event(cut bool) event {
	d, n := b.oldest, len(b.about)
	e := event{at: d.WallTime, about: []string{b.pool}}
	switch {
	case b.what == granted && n == 1 && !cut:
		e.text = d.Chain + " " + b.what
	case b.what == granted:
		e.text = plural(n, "chain", "chains") + " of " + b.pool + " " + b.what
	case n == 1 && !cut:
		e.text, e.why = "Worker "+string(d.To)+" "+b.what, because(d)
	default:
		e.text = plural(n, "worker", "workers") + " of " + b.pool + " " + b.what
	}
	if cut {
		e.text = "At least " + e.text
	}
	if b.what == silenced {
		e.tone = short
	}
	return e
}
