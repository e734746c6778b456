package reconcile

import (
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/smooth"
	"github.com/holdfast-cluster/holdfast/placement"
)

// firstLoadWait is how long a new owner gets to send a load. After that, silence means that its last one still holds.
const firstLoadWait = 3 * smooth.LoadSendEvery

// Loads collects the loads of chains that nodes have sent in this term (docs/concepts/scoring.md#measured-load). A
// load affects placement only once the leader has committed it. Loads is safe for concurrent use.
type Loads struct {
	mu     sync.Mutex
	chains map[placement.ChainID]nodeLoads
	fresh  map[placement.ChainID]bool // chains with loads that were not yet compared with the state
}

// nodeLoads is the load of one chain, as each node last reported it.
type nodeLoads map[placement.NodeID]loadReport

type loadReport struct {
	load int64
	at   placement.Time // of the last log entry before the report arrived; see record for an exception
}

func (r loadReport) distanceTo(load int64) int64 { return max(load-r.load, r.load-load) }

func newLoads() *Loads {
	return &Loads{chains: map[placement.ChainID]nodeLoads{}, fresh: map[placement.ChainID]bool{}}
}

// Record stores the load of a chain on a node, unless it is out of range or the node does not hold the chain.
func (l *Loads) Record(view *fsm.View, node placement.NodeID, id placement.ChainID, load int64) {
	if !view.Holds(node, id) || load < 0 || load > placement.LoadMax {
		return
	}
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.chains[id] == nil {
		l.chains[id] = nodeLoads{}
	}
	l.chains[id].record(node, load, view.Now)
	l.fresh[id] = true
}

// record stores a node's report. If the load moves towards another node's report, that report may still be right,
// and its node would send no new one. So it counts as recent. If it is wrong after all, and its node gets the chain,
// the wrong load can be committed until that node reports.
func (n nodeLoads) record(node placement.NodeID, load int64, now placement.Time) {
	if last, found := n[node]; found {
		for _, other := range slices.Sorted(maps.Keys(n)) {
			if report := n[other]; report.distanceTo(load) < report.distanceTo(last.load) {
				n[other] = loadReport{load: report.load, at: now}
			}
		}
	}
	n[node] = loadReport{load: load, at: now}
}

// takeFresh returns the loads of the chains that were reported or requeued since the last call. A chain that
// awaits the report of its new owner is left for a later call.
func (l *Loads) takeFresh(view *fsm.View, now placement.Time) map[placement.ChainID]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	measured := map[placement.ChainID]int64{}
	for _, id := range slices.Sorted(maps.Keys(l.fresh)) {
		if l.chains[id].awaits(view.Owner(id), now) {
			continue
		}
		delete(l.fresh, id)
		if c := view.Chain(id); c != nil {
			if load, ok := loadOf(c, view.Owner(id), l.chains[id]); ok {
				measured[id] = load
			}
		}
	}
	if len(l.chains) > 1000 && (view.Loads.Chains == nil || len(l.chains) > 2*view.Loads.Chains.Len()) {
		maps.DeleteFunc(l.chains, func(id placement.ChainID, _ nodeLoads) bool { return view.Chain(id) == nil })
	}
	return measured
}

// awaits reports whether a new owner has yet to replace a report that was already old when it got the chain.
func (n nodeLoads) awaits(o *placement.Owner, now placement.Time) bool {
	if o.Vacant() || now.Sub(o.Since) >= firstLoadWait {
		return false
	}
	report, found := n[o.Node]
	return found && o.Since.Sub(report.at) >= smooth.LoadHalfLife
}

// loadOf returns the load of a chain: the owner's report or, if the chain needs no owner, the mean of the holders'
// reports. It deletes the reports of nodes that no longer hold the chain.
func loadOf(c *placement.Chain, o *placement.Owner, from nodeLoads) (load int64, ok bool) {
	maps.DeleteFunc(from, func(node placement.NodeID, _ loadReport) bool { return c.Holder(node) == nil })
	if len(from) == 0 || (c.Spec.Owned && o.Vacant()) {
		return 0, false
	}
	if c.Spec.Owned {
		report, found := from[o.Node]
		return report.load, found
	}
	for i := range c.Holders {
		load += from[c.Holders[i].Node].load / int64(len(from))
	}
	return load, true
}

// requeue makes takeFresh return these chains again, because the entry with their loads may have been lost.
func (l *Loads) requeue(chains []placement.ChainID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range chains {
		l.fresh[id] = true
	}
}

// commitLoads proposes the loads and averages that have changed enough, in at most one entry per [LoadsEvery].
func (l *Leader) commitLoads(view *fsm.View, now placement.Time) *Proposal {
	if view.FeatureLevel < feature.Loads || !l.loadLog.Ready(now) {
		return nil
	}
	body, chains := l.loadLog.Next(&view.View, now, l.Loads.takeFresh(view, now))
	if body == nil {
		return nil
	}
	l.ownerState.balancedAt = 0 // balance owners with the new loads before the scheduler moves copies
	return &Proposal{Batch: fsm.Batch{Term: l.cfg.Term, Ops: []fsm.Op{l.op("measured", body)}}, measuredChains: chains}
}
