package leader

import (
	"context"
	"errors"
	"maps"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// loadsEvery is the minimum time between two log entries with loads.
const loadsEvery = 10 * time.Second

// loads are the loads that nodes have sent in this term (docs/concepts/scoring.md#measured-load). Only
// what the leader commits of them counts.
type loads struct {
	mu     sync.Mutex
	chains map[placement.ChainID]map[placement.NodeID]int64
	fresh  map[placement.ChainID]bool // chains with loads that were not yet compared with the state
}

func newLoads() *loads {
	return &loads{chains: map[placement.ChainID]map[placement.NodeID]int64{}, fresh: map[placement.ChainID]bool{}}
}

// Measured stores the loads of chains on a node, and returns the leader's term.
func (l *Loop) Measured(node placement.NodeID, measured map[placement.ChainID]int64) (term uint64, err error) {
	t := l.current.Load()
	if t == nil {
		return 0, errors.New("this node does not lead")
	}
	view := t.Consensus.View()
	t.loads.mu.Lock()
	defer t.loads.mu.Unlock()
	for id, load := range measured {
		if !view.Holds(node, id) || load < 0 || load > placement.LoadMax {
			continue
		}
		if t.loads.chains[id] == nil {
			t.loads.chains[id] = map[placement.NodeID]int64{}
		}
		t.loads.chains[id][node] = load
		t.loads.fresh[id] = true
	}
	return t.term.Number, nil
}

// take returns the loads of the chains that have fresh ones.
func (l *loads) take(view *fsm.View) map[placement.ChainID]int64 {
	l.mu.Lock()
	defer l.mu.Unlock()
	measured := map[placement.ChainID]int64{}
	for id := range l.fresh {
		if c := view.Chain(id); c != nil {
			if load, ok := loadOf(c, view.Owner(id), l.chains[id]); ok {
				measured[id] = load
			}
		}
	}
	clear(l.fresh)
	if len(l.chains) > 1000 && (view.Loads.Chains == nil || len(l.chains) > 2*view.Loads.Chains.Len()) {
		maps.DeleteFunc(l.chains, func(id placement.ChainID, _ map[placement.NodeID]int64) bool { return view.Chain(id) == nil })
	}
	return measured
}

// loadOf returns the load of c: what its owner says or, if it needs none, the mean of what the
// holders say. It deletes what other nodes have said.
func loadOf(c *placement.Chain, o *placement.Owner, from map[placement.NodeID]int64) (load int64, ok bool) {
	for node := range from {
		if c.Holder(node) == nil {
			delete(from, node)
		}
	}
	if c.Spec.Owned {
		if o.Vacant() {
			return 0, false
		}
		load, ok = from[o.Node]
		return load, ok
	}
	for _, x := range from {
		load += x / int64(len(from))
	}
	return load, len(from) > 0
}

// again marks chains whose load must be compared again.
func (l *loads) again(chains []placement.ChainID) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, id := range chains {
		l.fresh[id] = true
	}
}

// commitLoads commits the loads that have changed enough, in at most one entry per loadsEvery.
// It reports whether it has proposed anything.
func (t *leadership) commitLoads(ctx context.Context, view *fsm.View, now placement.Time) (busy bool) {
	if view.FeatureLevel < 4 || now.Sub(t.loadsCommitted) < loadsEvery {
		return false
	}
	measured := t.loads.take(view)
	if len(measured) == 0 {
		return false
	}
	changed := scheduler.ChangedLoads(&view.View, measured)
	body, bytes := &fsm.SetLoads{}, 0
	for _, id := range changed {
		if bytes += len(id) + 12; bytes > fsm.BatchBytesMax/2 || len(body.Chains) == fsm.ItemsMax {
			break
		}
		body.Chains, body.Loads = append(body.Chains, id), append(body.Loads, measured[id])
	}
	if len(changed) == 0 {
		return false
	}
	t.loadsCommitted, t.ownersBalanced = now, 0 // hand-overs come before moves
	t.loads.again(changed[len(body.Chains):])
	if t.propose(ctx, consensus.Fence{Term: t.term.Number}, []fsm.Op{t.operation("measured", body)}) == nil {
		t.loads.again(body.Chains)
	}
	return true
}
