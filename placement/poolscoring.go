package placement

import "cmp"

// capabilityWorkerName is the capability in which [Worker.AsNode] stores the worker's name. It is not a valid key,
// so no real node has it, and no expression can name it.
const capabilityWorkerName = "worker name"

// AsNode presents the worker as an eligible node, so that a scorer can score it. The node's load capacity is
// the worker's weight.
func (w *Worker) AsNode() *Node {
	return &Node{
		ID: w.Node(), Incarnation: w.ID, Inventoried: true, State: NodeAlive, Since: w.Since, Eligibility: Eligible,
		Zone: w.Zone, Labels: w.Labels, Addresses: Addresses{Service: w.Address},
		Capabilities: Capabilities{{Key: capabilityWorkerName, Text: w.Name}},
		Weight:       ScoreOne,
		LoadCapacity: max(Amount(cmp.Or(w.Weight, int64(ScoreOne)))*AmountOne/Amount(ScoreOne), 1),
		Relief:       w.Relief,
		Intake:       w.Intake,
	}
}

// Name returns the node's id. For a node made by [Worker.AsNode], it returns the worker's name, which may be
// empty.
func (n *Node) Name() string {
	if name, ok := n.Capabilities.Get(capabilityWorkerName); ok {
		return name.Text
	}
	return string(n.ID)
}

// OnProbation reports whether the worker is failing, or workers with the same name have crashed too often
// lately.
func (p *Pool) OnProbation(w *Worker, now Time) bool {
	return now < p.Probation(w) || w.Condition(WorkerFailing) != nil
}

// MayEvict checks a decision of the scorer to take a chain of a pool from the worker that owns it
// (docs/internals/rules.md#w18).
func (v *View) MayEvict(c *Chain, d *Decision) Verdict {
	o := v.Owner(c.ID)
	switch {
	case !v.Pool(c.Spec.Pool).Policy().Scored:
		return Refuse(StaleDecision, "chain %s belongs to no pool that the scorer places", c.ID)
	case o.Vacant() || o.Node != d.From:
		return Refuse(NotHolder, "worker %s does not own chain %s", d.From, c.ID)
	case o.Yielding != "":
		return Refuse(MoveOpen, "worker %s is giving chain %s back already", o.Node, c.ID)
	case v.Freeze != nil:
		return Refuse(Frozen, "frozen: %s", v.Freeze.Reason)
	}
	to := v.WorkerAt(d.To)
	if verdict := v.MayGrant(c, to); !verdict.OK() {
		return verdict
	}
	switch {
	case to.ID == o.Incarnation:
		return Refuse(AlreadyHolder, "worker %s owns chain %s already", o.Node, c.ID)
	case d.Cause == CauseConstraint:
		return v.checkConstraintCooldown(c)
	case d.Cause != CauseBalance:
		return Refuse(Invalid, "cause: %q evicts no chain from a worker", d.Cause)
	}
	return cmp.Or(v.checkPinAndCooldown(c), v.MayReturn(c, o.Node, to.Node()))
}
