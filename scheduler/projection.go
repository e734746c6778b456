package scheduler

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// poolProjection shows a pool as a cluster: its workers are the nodes, each chain is one copy on its owner,
// and a hand-over is an open move.
type poolProjection struct {
	clusterView *placement.View
	now         placement.Time
	pool        *placement.Pool
	telemetry   *PoolFacts // nil for a Placer, whose caller says who may get a chain

	view           placement.View
	nodes          map[NodeID]*placement.Node
	usages         map[NodeID]placement.Usage
	projectedSpecs map[*placement.Spec]*placement.Spec
	usesPerChain   placement.Resources // one unit of resourceChains; nil if no worker limits its chains

	ownedBeforeArrival map[ChainID]bool // see findOwnedBeforeArrival
	startingLoad       map[NodeID]int64 // by worker: the load of its chains in PoolFacts.Starting
	startingLoadMax    int64            // the highest of these loads
}

// resourceChains is a synthetic resource that models the limit on a worker's number of chains.
const resourceChains = "chains"

// projectPool returns the projection of a pool, which must exist.
func projectPool(in *Input, id placement.PoolID, telemetry *PoolFacts) *poolProjection {
	v := in.View
	x := &poolProjection{
		clusterView: v, now: in.Now, pool: v.Pool(id), telemetry: telemetry,
		nodes:          map[NodeID]*placement.Node{},
		usages:         map[NodeID]placement.Usage{},
		projectedSpecs: map[*placement.Spec]*placement.Spec{},
	}
	x.view = placement.View{
		Lineage: v.Lineage, FeatureLevel: v.FeatureLevel, Revision: v.Revision, Index: v.Index, Now: v.Now,
		Config: poolConfig(in.Config), Freeze: v.Freeze, Pools: v.Pools, Scores: v.Scores,
		Loads: placement.Loads{Pooled: v.Loads.Pooled, Unit: loadUnit(v, id)},
	}
	x.addWorkers()
	x.findOwnedBeforeArrival(in)
	x.addChains()
	x.sumStartingLoad()
	return x
}

// poolConfig returns the configuration without the resources that workers do not have.
func poolConfig(cfg Config) Config {
	kept := slices.DeleteFunc([]string{placement.ResourceLoad, placement.ResourceCopies}, func(name string) bool {
		return !cfg.Balances(name)
	})
	cfg.BalanceResources = cmp.Or(strings.Join(kept, ","), placement.ResourceLoad)
	return cfg
}

// loadUnit returns the mean load per weight of the measured chains of a pool; see [placement.Loads].
func loadUnit(v *placement.View, id placement.PoolID) int64 {
	if v.Loads.Pooled == nil {
		return 0
	}
	load, weight := 0.0, 0.0
	v.MembersOf(id).Chains.Ascend("", func(chain ChainID, _ struct{}) bool {
		if l, ok := v.Loads.Pooled.Get(chain); ok {
			load += float64(l.Value)
			weight += float64(v.Chain(chain).Spec.Weight)
		}
		return true
	})
	return int64(min(load*float64(placement.ScoreOne)/max(weight, 1), placement.LoadMax))
}

func (x *poolProjection) addWorkers() {
	x.clusterView.MembersOf(x.pool.ID).Workers.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
		w := x.clusterView.Worker(id)
		n := w.AsNode()
		n.Eligibility = x.eligibility(w)
		most := x.pool.ChainsMaxOf(w)
		switch {
		case x.telemetry == nil:
		case x.telemetry.Silent[id]:
			n.State = placement.NodeSuspect
		case !x.telemetry.Closed[id] && x.pool.OnProbation(w, x.now):
			most = max(placement.ProbationChains, x.clusterView.ChainsOf(w))
		}
		room := placement.AmountMax
		if most > 0 {
			room = placement.Amount(min(most, math.MaxInt32)) * placement.AmountOne
			x.usesPerChain = placement.Resources{{Name: resourceChains, Amount: placement.AmountOne}}
		}
		n.Resources = placement.Resources{{Name: resourceChains, Amount: room}}
		x.nodes[n.ID] = n
		return true
	})
	x.view.Nodes = placement.TableOf(x.nodes)
}

// eligibility returns whether a worker may get chains. Values that exist only for workers are worded to fit into a
// message, as in "it is on probation".
func (x *poolProjection) eligibility(w *placement.Worker) placement.Eligibility {
	most := x.pool.ChainsMaxOf(w)
	switch {
	case w.Stopping:
		return "stopping"
	case w.Eligibility != "":
		return w.Eligibility
	case !w.Open():
		return "not ready"
	case x.telemetry == nil || !x.telemetry.Closed[w.ID]:
		return placement.Eligible
	case w.Condition(placement.WorkerFailing) != nil:
		return "failing"
	case most > 0 && x.clusterView.ChainsOf(w) >= most:
		return "at its maximum of chains"
	case x.pool.OnProbation(w, x.now):
		return "on probation"
	}
	return "paused"
}

func (x *poolProjection) addChains() {
	chains := map[ChainID]*placement.Chain{}
	held := map[NodeID]map[ChainID]struct{}{}
	x.clusterView.MembersOf(x.pool.ID).Chains.Ascend("", func(id ChainID, _ struct{}) bool {
		c := x.asVacant(x.clusterView.Chain(id))
		x.addOwnerCopy(c)
		for i := range c.Holders {
			node := c.Holders[i].Node
			if held[node] == nil {
				held[node] = map[ChainID]struct{}{}
			}
			held[node][id] = struct{}{}
		}
		chains[id] = c
		return true
	})
	sets, uses := map[NodeID]placement.ChainSet{}, map[NodeID]placement.Resources{}
	x.view.Nodes.Ascend("", func(id NodeID, _ *placement.Node) bool {
		sets[id] = placement.TableOf(held[id])
		uses[id] = placement.Resources(nil).Add(x.usesPerChain, int64(len(held[id])))
		return true
	})
	x.view.Chains = placement.TableOf(chains)
	x.view.Held = placement.TableOf(sets)
	x.view.Usages = placement.TableOf(x.usages)
	x.view.Uses = placement.TableOf(uses)
}

// asVacant returns a pool's chain as an ordinary chain that wants one copy, and has none yet.
func (x *poolProjection) asVacant(pooled *placement.Chain) *placement.Chain {
	spec := x.projectedSpecs[pooled.Spec]
	if spec == nil {
		spec = new(*pooled.Spec)
		spec.Desired = 1
		spec.Owned = false
		spec.Uses = x.usesPerChain
		x.projectedSpecs[pooled.Spec] = spec
	}
	c := *pooled
	c.Spec = spec
	c.LastRebalance = x.clusterView.CoolingSince(pooled)
	if x.skipsCooldown(c.ID) {
		c.LastRebalance = placement.Never
	}
	return &c
}

// addOwnerCopy adds a copy on the owner to a chain from asVacant, and an open move if a hand-over is under way.
func (x *poolProjection) addOwnerCopy(c *placement.Chain) {
	o := x.clusterView.Owner(c.ID)
	if o == nil {
		return
	}
	c.Backoffs = o.Backoffs
	if x.nodes[o.Node] == nil {
		return
	}
	c.EverReady = true
	c.Holders = []placement.Holder{{Node: o.Node, Phase: placement.Ready, Epoch: placement.Epoch(o.Token), Since: o.Since}}
	weight := x.view.WeightOn(c, o.Node)
	x.addUsage(o.Node, placement.Usage{Ready: 1, Weight: weight})
	if o.Yielding == "" {
		if x.whyKeptOnOwner(c) != "" {
			c.PinnedUntil = x.now.Add(placement.DurationMax)
		}
		return
	}
	m := placement.Move{
		Cause: placement.CauseOwner, Mode: placement.PlaceFirst, Phase: placement.MovePulling, From: o.Node,
	}
	x.view.OpenMoves.Total++
	if o.Yielding == placement.YieldBalance {
		m.Cause = placement.CauseBalance
		x.view.OpenMoves.Balance++
	}
	x.addUsage(o.Node, placement.Usage{MovesOut: 1})
	if x.nodes[o.To] != nil {
		m.To = o.To
		c.Holders = append(c.Holders, placement.Holder{Node: o.To, Phase: placement.Pulling})
		slices.SortFunc(c.Holders, func(a, b placement.Holder) int { return cmp.Compare(a.Node, b.Node) })
		x.addUsage(o.To, placement.Usage{Pulling: 1, Weight: weight, MovesIn: 1})
	}
	c.Moves = []placement.Move{m}
}

// whyHeld returns why the pool's rules keep the rebalancer from moving the chain now, or "". It returns "" on a nil
// projection.
func (x *poolProjection) whyHeld(c *placement.Chain) string {
	if x == nil || len(c.Moves) > 0 {
		return ""
	}
	return cmp.Or(x.telemetry.Paused, x.whyKeptOnOwner(c))
}

// whyKeptOnOwner returns why the rebalancer leaves a chain with its owner whatever the scores, or "".
func (x *poolProjection) whyKeptOnOwner(c *placement.Chain) string {
	switch owner := x.nodes[c.Holders[0].Node]; {
	case owner.State != placement.NodeAlive:
		return "its owner has not renewed its lease lately, and keeps it until that expires"
	case !x.clusterView.Worker(owner.Incarnation).Open():
		return "its owner is " + string(owner.Eligibility)
	case c.Quarantine != nil:
		return "it was blamed for crashes, and stays where it is on trial"
	}
	return ""
}

func (x *poolProjection) addUsage(node NodeID, u placement.Usage) {
	x.usages[node] = x.usages[node].Add(u)
}

// newPass prepares a pass over the projection. Without queues, it can only explain and place single chains.
func (x *poolProjection) newPass(in Input, queues bool) *pass {
	in.View = &x.view
	index := indexChains(&x.view, x.pool.ID, in.scorerRefuse(), queues)
	p := newPass(Input{
		View: &x.view, Now: in.Now, Config: x.view.Config, Scorer: in.Scorer, Cursor: in.Cursor, Work: in.Work,
		Watch: in.Watch,
	}, index)
	p.pool = x
	return p
}

// workerText replaces "node" by "worker" wherever a text names a worker of the pool.
func (x *poolProjection) workerText(text string) string {
	pool := string(x.pool.ID) + ":"
	text = strings.ReplaceAll(text, "nodes "+pool, "workers "+pool)
	return strings.ReplaceAll(text, "node "+pool, "worker "+pool)
}

// toHandOver turns a decision to move a copy into a hand-over between workers.
func (x *poolProjection) toHandOver(d *placement.Decision) {
	d.Kind = placement.KindHandOver
	d.Mode = ""
	d.Source = ""
	if x.isForArrival(d) {
		d.Reason.Detail += "; no return ban, since a worker has arrived"
	}
	d.Reason.Detail = clipDetail(x.workerText(d.Reason.Detail))
}
