package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// EvictChain asks a worker to give a chain back because the scorer prefers another worker, and starts the
// chain's cooldown. It needs [placement.PoolSettingsLevel] (docs/internals/rules.md#w18). Evictions from
// nodes use [Decide] instead.
type EvictChain struct {
	Token    placement.Token `cbor:"1,keyasint"` // of the present owner
	Decision decisionRecord  `cbor:"2,keyasint"`
	// Arrival says that the chain moves for balance because workers have arrived. It need not wait for its
	// cooldown, and gets no return ban. Added in feature level 13.
	Arrival bool `cbor:"3,keyasint,omitempty"`
}

func (*EvictChain) kind() opKind { return opEvictChain }

// NewEvictChain returns the operation for a decision about a chain that is owned with that token.
func NewEvictChain(d placement.Decision, token placement.Token) *EvictChain {
	return &EvictChain{Token: token, Decision: decisionToRecord(d)}
}

func (t *tx) evictChain(b *EvictChain) Result {
	d := b.Decision.decision()
	old, o := t.chain(d.Chain), t.workerOwner(Ownership{d.Chain, b.Token})
	switch {
	case t.level < placement.PoolSettingsLevel:
		return t.needsUpgrade("eviction")
	case b.Arrival && t.level < feature.Steady:
		return t.needsUpgrade("eviction for an arrival")
	case b.Arrival && d.Cause != placement.CauseBalance:
		return refuse(placement.Invalid, "cause: %.40q evicts no chain for an arrival", d.Cause)
	case d.Kind != placement.KindHandOver:
		return refuse(placement.Invalid, "kind: %.40q evicts no chain from a worker", d.Kind)
	case old == nil:
		return unknownChain(d.Chain)
	case o == nil:
		return refuse(placement.StaleToken, "no worker owns chain %s with token %d", d.Chain, b.Token)
	}
	if r := t.checkDecision(old, &d); !r.OK() {
		return r
	}
	v := t.liveView()
	verdict := v.MayEvict(old, &d)
	if b.Arrival && verdict.Code == placement.Cooling { // skip the cooldown, but still check the return ban
		verdict = v.MayReturn(old, o.Node, v.WorkerAt(d.To).Node())
	}
	if verdict.OK() {
		verdict = t.enforceEvictShare(&d)
	}
	if !verdict.OK() {
		t.recordRefusal(d, verdict.Code)
		return refused(verdict)
	}
	d.Chain = old.ID
	d.From = o.Node
	d.To = v.WorkerAt(d.To).Node()

	next := *o
	next.To = d.To
	next.Yielding = placement.YieldBalance
	if d.Cause == placement.CauseConstraint {
		next.Yielding = placement.YieldConstraint
	}
	t.markWorkerChanged(o)
	t.owners.set(o.Chain, &next)

	c := old.Clone()
	if b.Arrival {
		c.LastRebalance = t.now
	} else {
		t.startCooldown(c, d.Cause, d.From, d.To)
	}
	t.timersUntil = max(t.timersUntil, v.CoolingUntil(c)) // the pool's cooldown may be longer than the cluster's
	t.recordDecision(c, d, placement.Accepted)
	t.putChain(c)
	return Result{Chain: c}
}
