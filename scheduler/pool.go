package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// PoolFacts is the leader's telemetry about a pool, which is not in the replicated state.
type PoolFacts struct {
	Closed map[placement.Incarnation]bool // workers to which the rebalancer may not move chains now
	Silent map[placement.Incarnation]bool // workers that have not renewed their lease lately
	Paused string                         // why the pool's rebalancing is paused, or ""

	// Arrived is when a worker last joined or was uncordoned. It is Never if that was longer ago than the cooldown, or if
	// a worker has left recently. Uneven says that, after such an arrival, some worker is far from its fair share
	// (docs/internals/rules.md#w7).
	Arrived placement.Time
	Uneven  bool

	// Starting has the chains that may yet fail to start, in ascending order. Their load is no reason to rebalance.
	Starting []placement.ChainID
}

func (in *Input) poolTelemetry(id placement.PoolID) *PoolFacts {
	if in.Pools == nil {
		return new(PoolFacts)
	}
	return new(in.Pools(id))
}

// DecidePool returns the evictions for a pool that the scorer places (docs/internals/rules.md#w18). It runs the
// constraint stage (for workers that the scorer refuses) and the balance stage, as if the workers were nodes and
// each chain a copy on its owner. Each decision is a hand-over. It is pure, and takes time in proportion to the
// pool.
func DecidePool(in Input, id placement.PoolID) Plan {
	if in.Scorer == nil || !in.View.Pool(id).Policy().Scored {
		return Plan{Passes: 1}
	}
	telemetry := in.poolTelemetry(id)
	if in.View.Freeze != nil || telemetry.Paused != "" {
		return Plan{Passes: 1}
	}
	x := projectPool(&in, id, telemetry)
	p := x.newPass(in, true)
	p.plan.Next.Constraint = p.runStage(placement.CauseConstraint, &p.index.constraintQueue, p.Cursor.Constraint,
		p.examineRefused)
	p.rebalance()
	for i := range p.plan.Decisions {
		d := &p.plan.Decisions[i]
		x.toHandOver(d)
		if x.isForArrival(d) {
			p.plan.ForArrival = append(p.plan.ForArrival, d.Chain)
		}
	}
	return p.plan
}

// examineRefused moves a chain off a worker that the scorer refuses. It skips a worker that fails the chain's own
// requirements, because the leader's pool manager handles that case for every pool.
func (p *pass) examineRefused(c *placement.Chain) {
	if _, met := p.view.EligibleHolder(c, c.Holders[0].Node); met {
		p.examineConstraint(c)
	}
}

// ExplainInPool is [Explain] for a chain of a pool that the scorer places. If a worker is given, as POOL:SESSION,
// it works like [ExplainPair]. ok is false if there is no such chain, or no such worker in the chain's pool.
func ExplainInPool(in Input, id ChainID, worker NodeID) (e Explanation, ok bool) {
	pooled := in.View.Chain(id)
	if pooled == nil || !in.View.Pool(pooled.Spec.Pool).Policy().Scored {
		return Explanation{}, false
	}
	x := projectPool(&in, pooled.Spec.Pool, in.poolTelemetry(pooled.Spec.Pool))
	if worker != "" && x.nodes[worker] == nil {
		return Explanation{}, false
	}
	c := x.view.Chain(id)
	e = x.newPass(in, false).explanation(c, worker)
	if m := c.Rebalance(); m != nil { // hide the hand-over's target, which does not own the chain yet
		e.Holders = slices.DeleteFunc(e.Holders, func(r NodeRating) bool { return r.Node == m.To })
	}
	x.rewordForWorkers(&e)
	return e, true
}

// explainInPool runs the stages of [DecidePool] on c. They skip a chain that is vacant, or is being handed over.
func (p *pass) explainInPool(c *placement.Chain) {
	if len(c.Holders) == 0 || len(c.Moves) > 0 {
		return
	}
	switch {
	case p.scores == nil:
		p.check(GateScorer, false, func() checkText {
			desc := scorerText()
			desc.text = "no scorer is installed, so no chain of the pool is evicted"
			return desc
		})
	case p.isFrozen():
		p.check(GateFreeze, false, p.freezeText)
	case p.pool.telemetry.Paused != "":
		p.check(GatePool, false, func() checkText { return checkText{text: p.pool.telemetry.Paused} })
	default:
		p.trace.cause = placement.CauseConstraint
		p.examineRefused(c)
		if !p.decidedChains[c.ID] {
			p.trace.cause = placement.CauseBalance
			p.explainBalance(c)
		}
	}
}

// rewordForWorkers rewrites an explanation so that it speaks of workers and hand-overs instead of nodes and copies.
func (x *poolProjection) rewordForWorkers(e *Explanation) {
	e.Text = x.workerText(e.Text)
	e.Gates = slices.DeleteFunc(e.Gates, func(g Gate) bool {
		return g.Pass && (g.Name == GateDesired || g.Name == GateCopies || g.Name == GateSource) // pools have no copies
	})
	for i := range e.Gates {
		g := &e.Gates[i]
		g.Text, g.Value = x.workerText(g.Text), x.workerText(g.Value)
	}
	for i, change := range e.WouldChange {
		e.WouldChange[i] = x.workerText(change)
	}
	if e.Decision != nil {
		x.toHandOver(e.Decision)
	}
}

// Placer chooses owners for the chains of a pool, as repair chooses a node for a missing copy. Later choices take
// the load of earlier ones into account. Creating one takes time in proportion to the pool, and a choice in
// proportion to its workers. It must be used by one goroutine.
type Placer struct {
	p      *pass
	chains *tableWithNewChain
}

// tableWithNewChain is a table of chains plus one chain that is about to be created. Only Get sees the extra chain.
type tableWithNewChain struct {
	placement.Table[ChainID, *placement.Chain]
	chain *placement.Chain
}

func (t *tableWithNewChain) Get(id ChainID) (*placement.Chain, bool) {
	if t.chain != nil && t.chain.ID == id {
		return t.chain, true
	}
	return t.Table.Get(id)
}

// NewPlacer returns the placer for a pool, which must exist. It ignores in.Pools.
func NewPlacer(in Input, id placement.PoolID) *Placer {
	x := projectPool(&in, id, nil)
	chains := &tableWithNewChain{Table: x.view.Chains}
	x.view.Chains = chains
	return &Placer{x.newPass(in, false), chains}
}

// Place picks an owner for the chain among the workers that admit accepts. The scorer chooses. If the scorer makes
// no choice, Place picks the worker with the least load for its weight. It returns 0 if no worker can take the
// chain, or the scorer refuses them all. The chain need not exist yet.
func (l *Placer) Place(c *placement.Chain, admit func(placement.Incarnation) bool) placement.Incarnation {
	p := l.p
	c = p.pool.asVacant(c)
	l.chains.chain = c
	takes := func(id NodeID) bool {
		n := p.view.Node(id)
		return n != nil && admit(n.Incarnation) && p.checkTarget(c, targetQuery{alreadyBudgeted: true}, id).OK()
	}
	var to *placement.Node
	if p.scores != nil {
		if id, _, ok := p.scores.Choose(c.ID, "", placement.NoScore, takes); ok {
			to = p.view.Node(id)
		}
	}
	if to == nil {
		to = p.emptiestNode(c, takes)
	}
	if to == nil {
		return 0
	}
	l.Reserve(c, to.Incarnation)
	return to.Incarnation
}

// Reserve adds a chain's load to a worker that is about to become the chain's owner.
func (l *Placer) Reserve(c *placement.Chain, worker placement.Incarnation) {
	node := placement.WorkerNode(l.p.pool.pool.ID, worker)
	l.p.reservations.addLoad(c, node, node, 1)
	l.p.reservations.occupyRoom(node, Holdings{Uses: l.p.pool.usesPerChain}, 1)
}

// emptiestNode returns the accepted node that would have the least load per capacity after getting the chain, or
// nil if no node is accepted.
func (p *pass) emptiestNode(c *placement.Chain, takes func(NodeID) bool) (best *placement.Node) {
	least := 0.0
	p.view.Nodes.Ascend("", func(id NodeID, n *placement.Node) bool {
		load := float64(p.reservations.Load(id)+p.view.WeightOn(c, id)) / float64(n.LoadCapacity)
		if (best == nil || load < least) && takes(id) {
			best, least = n, load
		}
		return true
	})
	return best
}
