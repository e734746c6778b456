package scheduler

import "slices"

const startingText = "workers may differ only because of chains that have just been started, and may yet fail or end"

// sumStartingLoad adds up, for each worker, the load of the chains that may yet fail to start.
func (x *poolProjection) sumStartingLoad() {
	if x.telemetry == nil {
		return
	}
	x.startingLoad = map[NodeID]int64{}
	for _, id := range x.telemetry.Starting {
		if c, o := x.view.Chain(id), x.clusterView.Owner(id); c != nil && !o.Vacant() {
			x.startingLoad[o.Node] += x.view.WeightOn(c, o.Node)
			x.startingLoadMax = max(x.startingLoadMax, x.startingLoad[o.Node])
		}
	}
}

// helpsWithoutStartingChains reports whether a move that evens out a pool is still needed without the load of the
// chains that may yet fail to start (docs/internals/rules.md#w16). Other moves, such as those for a user's score,
// always pass.
func (r *ruling) helpsWithoutStartingChains() bool {
	p, x := r.p, r.p.pool
	if x == nil || p.goals == nil || len(x.startingLoad) == 0 {
		return true
	}
	if r.kind != evictingWorst {
		return x.startingLoad[r.from] == 0
	}
	if r.limitingComponent().Goal() != GoalLevel || r.scoredBy() != "" {
		return true
	}
	fill := func(node NodeID, more int64) float64 {
		return float64(p.reservations.Load(node)-x.startingLoad[node]+more) / float64(p.view.Node(node).LoadCapacity)
	}
	// Keys that come and go make the workers differ by chance, and the starting ones show by how much. But a worker that
	// came later is emptier because it had no chance to get the chain. Then a quarter of the load is noise at most.
	noise := 2 * x.startingLoadMax
	if x.arrivedAfter(r.to, r.chain.ID) {
		noise = min(noise, (p.reservations.Load(r.from)-x.startingLoad[r.from])/4)
	}
	_, starting := slices.BinarySearch(x.telemetry.Starting, r.chain.ID)
	return !starting && fill(r.from, -noise) > fill(r.to, p.view.WeightOn(r.chain, r.from))
}

// arrivedAfter reports whether a worker has joined since the chain got its present owner. A recent arrival of any
// worker counts too, because the state does not say when a worker was uncordoned.
func (x *poolProjection) arrivedAfter(worker NodeID, chain ChainID) bool {
	w := x.clusterView.WorkerAt(worker)
	owner := x.clusterView.Owner(chain)
	return w != nil && !owner.Vacant() && max(w.Since, x.telemetry.Arrived) > owner.Since
}
