package scheduler

import (
	"cmp"
	"math"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/placement"
)

// projection shows a pool as a cluster: its workers are the nodes, each chain is one copy on its owner,
// and a hand-over is an open move.
type projection struct {
	state *placement.View
	now   placement.Time
	pool  *placement.Pool
	facts *PoolFacts // nil for a Placer, whose caller says who may get a chain

	view   placement.View
	nodes  map[NodeID]*placement.Node
	usages map[NodeID]placement.Usage
	specs  map[*placement.Spec]*placement.Spec
	uses   placement.Resources // of each chain; nil = no worker has a maximum

	earlier  map[ChainID]bool // see findEarlier
	starting map[NodeID]int64 // the load of the starting chains
}

// resourceChains is the named resource that stands for a worker's maximum of chains.
const resourceChains = "chains"

// project returns the projection of a pool, which must exist.
func project(in *Input, id placement.PoolID, facts *PoolFacts) *projection {
	v := in.View
	x := &projection{
		state: v, now: in.Now, pool: v.Pool(id), facts: facts,
		nodes:  map[NodeID]*placement.Node{},
		usages: map[NodeID]placement.Usage{},
		specs:  map[*placement.Spec]*placement.Spec{},
	}
	x.view = placement.View{
		Lineage: v.Lineage, FeatureLevel: v.FeatureLevel, Revision: v.Revision, Index: v.Index, Now: v.Now,
		Config: poolConfig(in.Config), Freeze: v.Freeze, Pools: v.Pools, Scores: v.Scores,
		Loads: placement.Loads{Pooled: v.Loads.Pooled, Unit: loadUnit(v, id)},
	}
	x.addWorkers()
	x.findEarlier(in)
	x.addChains()
	x.weighStarting()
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

func (x *projection) addWorkers() {
	x.state.MembersOf(x.pool.ID).Workers.Ascend(0, func(id placement.Incarnation, _ struct{}) bool {
		w := x.state.Worker(id)
		n := w.AsNode()
		n.Eligibility = x.eligibility(w)
		most := x.pool.ChainsMaxOf(w)
		switch {
		case x.facts == nil:
		case x.facts.Silent[id]:
			n.State = placement.NodeSuspect
		case !x.facts.Closed[id] && x.pool.OnProbation(w, x.now):
			most = max(placement.ProbationChains, x.state.ChainsOf(w))
		}
		room := placement.AmountMax
		if most > 0 {
			room = placement.Amount(min(most, math.MaxInt32)) * placement.AmountOne
			x.uses = placement.Resources{{Name: resourceChains, Amount: placement.AmountOne}}
		}
		n.Resources = placement.Resources{{Name: resourceChains, Amount: room}}
		x.nodes[n.ID] = n
		return true
	})
	x.view.Nodes = placement.TableOf(x.nodes)
}

// eligibility returns whether a worker may get chains. The values that no node has complete "it is".
func (x *projection) eligibility(w *placement.Worker) placement.Eligibility {
	most := x.pool.ChainsMaxOf(w)
	switch {
	case w.Stopping:
		return "stopping"
	case w.Eligibility != "":
		return w.Eligibility
	case !w.Open():
		return "not ready"
	case x.facts == nil || !x.facts.Closed[w.ID]:
		return placement.Eligible
	case w.Condition(placement.WorkerFailing) != nil:
		return "failing"
	case most > 0 && x.state.ChainsOf(w) >= most:
		return "at its maximum of chains"
	case x.pool.OnProbation(w, x.now):
		return "on probation"
	}
	return "paused"
}

func (x *projection) addChains() {
	chains := map[ChainID]*placement.Chain{}
	held := map[NodeID]map[ChainID]struct{}{}
	x.state.MembersOf(x.pool.ID).Chains.Ascend("", func(id ChainID, _ struct{}) bool {
		c := x.vacant(x.state.Chain(id))
		x.own(c)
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
		uses[id] = placement.Resources(nil).Add(x.uses, int64(len(held[id])))
		return true
	})
	x.view.Chains = placement.TableOf(chains)
	x.view.Held = placement.TableOf(sets)
	x.view.Usages = placement.TableOf(x.usages)
	x.view.Uses = placement.TableOf(uses)
}

// vacant returns a chain of the pool as one that lacks its only copy.
func (x *projection) vacant(pooled *placement.Chain) *placement.Chain {
	spec := x.specs[pooled.Spec]
	if spec == nil {
		spec = new(*pooled.Spec)
		spec.Desired = 1
		spec.Owned = false
		spec.Uses = x.uses
		x.specs[pooled.Spec] = spec
	}
	c := *pooled
	c.Spec = spec
	c.LastRebalance = x.state.CoolingSince(pooled)
	if x.skipsCooldown(c.ID) {
		c.LastRebalance = placement.Never
	}
	return &c
}

// own gives a vacant chain the copy of its owner, and the move of its hand-over.
func (x *projection) own(c *placement.Chain) {
	o := x.state.Owner(c.ID)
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
	x.use(o.Node, placement.Usage{Ready: 1, Weight: weight})
	if o.Yielding == "" {
		if x.whyKept(c) != "" {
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
	x.use(o.Node, placement.Usage{MovesOut: 1})
	if x.nodes[o.To] != nil {
		m.To = o.To
		c.Holders = append(c.Holders, placement.Holder{Node: o.To, Phase: placement.Pulling})
		slices.SortFunc(c.Holders, func(a, b placement.Holder) int { return cmp.Compare(a.Node, b.Node) })
		x.use(o.To, placement.Usage{Pulling: 1, Weight: weight, MovesIn: 1})
	}
	c.Moves = []placement.Move{m}
}

// whyHeld returns why the rules of the pool keep balance from moving c now, or "". x may be nil.
func (x *projection) whyHeld(c *placement.Chain) string {
	if x == nil || len(c.Moves) > 0 {
		return ""
	}
	return cmp.Or(x.facts.Paused, x.whyKept(c))
}

// whyKept returns why balance leaves a chain with its owner whatever the scores, or "".
func (x *projection) whyKept(c *placement.Chain) string {
	switch owner := x.nodes[c.Holders[0].Node]; {
	case owner.State != placement.NodeAlive:
		return "its owner has not renewed its lease lately, and keeps it until that expires"
	case !x.state.Worker(owner.Incarnation).Open():
		return "its owner is " + string(owner.Eligibility)
	case c.Quarantine != nil:
		return "it was blamed for crashes, and stays where it is on trial"
	}
	return ""
}

func (x *projection) use(node NodeID, u placement.Usage) { x.usages[node] = x.usages[node].Add(u) }

// pass prepares a pass over the projection. Without queues, it can only explain and place single chains.
func (x *projection) pass(in Input, queues bool) *pass {
	in.View = &x.view
	a := indexChains(&x.view, x.pool.ID, in.refusal(), queues)
	p := newPass(Input{
		View: &x.view, Now: in.Now, Config: x.view.Config, Scorer: in.Scorer, Cursor: in.Cursor, Work: in.Work,
		Watch: in.Watch,
	}, a)
	p.pool = x
	return p
}

// words returns a text of a pass with the workers called so.
func (x *projection) words(text string) string {
	pool := string(x.pool.ID) + ":"
	text = strings.ReplaceAll(text, "nodes "+pool, "workers "+pool)
	return strings.ReplaceAll(text, "node "+pool, "worker "+pool)
}

// handOver turns the decision to move a copy into that to evict the chain.
func (x *projection) handOver(d *placement.Decision) {
	d.Kind = placement.KindHandOver
	d.Mode = ""
	d.Source = ""
	if x.forArrival(d) {
		d.Reason.Detail += "; no return ban, since a worker has arrived"
	}
	d.Reason.Detail = clipDetail(x.words(d.Reason.Detail))
}
