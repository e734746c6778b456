package scheduler

import (
	"reflect"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Changes lists what has changed after a revision: it calls the matching callback at least once for each changed
// chain and node. It returns false if the changes are no longer known. fsm.View.Touched is an implementation.
type Changes func(since placement.Revision, chain func(placement.ChainID), node func(placement.NodeID)) (known bool)

// Planner makes exactly the same plans as [Decide] (docs/internals/rules.md#s25), but at a cost that
// depends on what changed since its last plan: it keeps an index of the chains that each
// stage must examine. It must be used by one goroutine.
//
// A scorer with a Refuse function may change its mind about any chain at any time. Every
// plan with such a scorer rebuilds the index.
type Planner struct {
	index     *workIndex // nil before the first plan
	lastInput Input
	lastPlan  Plan // the result for lastInput

	usesAverages bool // the index was built from the long-term averages of loads
}

// NewPlanner returns a planner. Its first plan costs as much as Decide.
func NewPlanner() *Planner { return &Planner{} }

// Plan returns the same plan as Decide(in). changes must report every chain and node that
// changed since the view of the last plan; nil means that the changes are unknown. The
// planner keeps in.View until its next plan.
func (p *Planner) Plan(in Input, changes Changes) Plan {
	if p.canReusePlan(&in) {
		return p.lastPlan
	}
	if in.View.RestoreGuard != nil {
		return Plan{Passes: 1} // docs/internals/rules.md#s5: nothing is dropped, moved or repaired
	}
	p.lastInput = Input{} // invalidate the cached plan, in case this pass is aborted inside a call of the scorer
	if in.usesAverages() != p.usesAverages {
		p.index = nil // the weights of all measured chains have changed
		p.usesAverages = in.usesAverages()
	}
	view := in.placementView()
	p.updateIndex(view, changes)
	index := p.index
	if refuse := in.scorerRefuse(); refuse != nil {
		index = indexChains(view, "", refuse, true)
	}
	p.lastInput, p.lastPlan = in, newPass(in, index).decideAll()
	return p.lastPlan
}

// canReusePlan reports whether the last plan made no decision and is still valid, because
// only the time has changed and no timer has expired.
func (p *Planner) canReusePlan(in *Input) bool {
	old, plan := &p.lastInput, &p.lastPlan
	return old.View != nil && len(plan.Decisions) == 0 && !plan.More && plan.Next == (Cursor{}) &&
		in.Now >= old.Now && (plan.Wake == placement.Never || in.Now < plan.Wake) &&
		in.View.Lineage == old.View.Lineage && in.View.Index == old.View.Index && in.View.Revision == old.View.Revision &&
		in.Config == old.Config && in.Work == old.Work && hasSteadyScores(in.Scorer) && isSameValue(in.Scorer, old.Scorer) &&
		isSameValue(in.Facts.Samples, old.Facts.Samples)
}

// hasSteadyScores reports whether scores change only with the input of a pass.
func hasSteadyScores(s PlacementScorer) bool { return s == nil || !s.Traits().Volatile }

// scorerRefuse returns the scorer's Refuse for one pass, or nil.
func (in *Input) scorerRefuse() refuseFunc {
	if in.Scorer == nil {
		return nil
	}
	return guardedRefuse(in.Watch, in.View, in.Scorer.Traits().Refuse)
}

// isSameValue reports whether two values are comparable and equal.
func isSameValue(a, b any) bool {
	return a == nil && b == nil || a != nil && b != nil && reflect.ValueOf(a).Comparable() && reflect.ValueOf(b).Comparable() && a == b
}

// updateIndex updates the index to the view, or rebuilds it.
func (p *Planner) updateIndex(v *placement.View, changes Changes) {
	if p.index == nil || changes == nil || v.Lineage != p.index.view.Lineage || !p.index.catchUp(v, changes) {
		p.index = indexChains(v, "", nil, true)
	}
}

// indexChains returns a new index of the chains of a pool, or of the chains outside pools if pool is "". If queues
// is false, it fills in only the [pendingChanges], and leaves the queues empty.
func indexChains(v *placement.View, pool placement.PoolID, refuse refuseFunc, queues bool) *workIndex {
	x := newWorkIndex(v, indexNodes(v))
	x.refuse = refuse
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		switch {
		case c.Spec.Pool != pool:
		case queues:
			x.updateChain(c, 1)
		default:
			x.add(v, c, 1)
		}
		return true
	})
	x.recount(v.Chains, x.nodes)
	return x
}

// newDryRunPass prepares a pass for explanations and the status. Its work queues are empty, so it cannot make a
// full plan.
func newDryRunPass(in Input) *pass {
	return newPass(in, indexChains(in.placementView(), "", in.scorerRefuse(), false))
}

// nilIfPooled returns c, or nil if c is nil or belongs to a pool. Chains of pools have no copies for [Decide] to
// place.
func nilIfPooled(c *placement.Chain) *placement.Chain {
	if c != nil && c.Spec.Pool != "" {
		return nil
	}
	return c
}

// chainChange is a chain whose queues may change: as it was indexed, and as it is now.
// Either may be nil.
type chainChange struct{ before, after *placement.Chain }

// catchUp updates the index to a newer view. It returns false if the changes are unknown, or
// if rebuilding the index is as fast.
func (x *workIndex) catchUp(v *placement.View, changes Changes) bool {
	seen, nodes := map[placement.ChainID]bool{}, map[placement.NodeID]bool{}
	var chains []chainChange
	var changed []placement.NodeID
	if !changes(x.view.Revision, func(id placement.ChainID) {
		if seen[id] {
			return
		}
		seen[id] = true
		if c := (chainChange{nilIfPooled(x.view.Chain(id)), nilIfPooled(v.Chain(id))}); c != (chainChange{}) {
			chains = append(chains, c)
		}
	}, func(id placement.NodeID) {
		if !nodes[id] {
			nodes[id] = true
			changed = append(changed, id)
		}
	}) {
		return false
	}
	r := x.nodes
	if len(changed) > 0 {
		r = indexNodes(v)
		x.visitAffected(r, changed, func(c *placement.Chain) {
			if !seen[c.ID] { // the chain itself has not changed
				seen[c.ID] = true
				chains = append(chains, chainChange{c, c})
			}
		})
	}
	if len(chains) > 1000 && len(chains) > v.Chains.Len()/2 ||
		r.hasEmptyReadyNode != x.nodes.hasEmptyReadyNode || v.FeatureLevel != x.view.FeatureLevel || // see repairKindOf
		v.Loads.Unit != x.view.Loads.Unit { // the weights of all measured chains have changed
		return false
	}
	for _, c := range chains {
		if c.before != nil {
			x.updateChain(c.before, -1)
		}
	}
	x.setView(v, r)
	for _, c := range chains {
		if c.after != nil {
			x.updateChain(c.after, 1)
		}
	}
	x.recount(v.Chains, x.nodes)
	return true
}

// visitAffected calls touch for each chain whose queues may be affected by the changed nodes: the chains on those
// nodes and, if the possible targets have changed, the chains that need a target.
func (x *workIndex) visitAffected(r *nodeIndex, changed []placement.NodeID, touch func(*placement.Chain)) {
	reopened := !slices.Equal(x.nodes.openNodes, r.openNodes)
	for _, id := range changed {
		old, _ := x.nodes.Get(id)
		now, _ := r.Get(id)
		if haveSameQueues(old, now) {
			continue
		}
		reopened = true // the node may now satisfy a chain's requirements
		x.view.ChainsOn(id, func(c *placement.Chain, _ *placement.Holder) bool {
			touch(c)
			return true
		})
	}
	if reopened && (x.constrainedCount > 0 || x.nodes.hasAdapters || r.hasAdapters ||
		min(len(x.nodes.openNodes), len(r.openNodes)) <= holdersMax) {
		for _, id := range x.chainsNeedingTarget() {
			touch(x.view.Chain(id))
		}
	}
}

// holdersMax is more than the number of holders that a chain can have. With more open
// nodes, a chain without requirements always has a possible target.
const holdersMax = 64

// haveSameQueues reports whether two versions of a node put the node's chains into the same work queues.
func haveSameQueues(a, b *placement.Node) bool {
	if a == nil || b == nil {
		return a == b
	}
	return (a.State == placement.NodeAlive) == (b.State == placement.NodeAlive) && a.Draining() == b.Draining() &&
		a.Zone == b.Zone && a.Rack == b.Rack && slices.Equal(a.Labels, b.Labels) && slices.Equal(a.Capabilities, b.Capabilities)
}
