package fsm

import (
	"cmp"
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

func unknownPool(id placement.PoolID) Result {
	return refuse(placement.UnknownPool, "pool %.80s does not exist; to create it: holdfast pool create %.80[1]s", id)
}

// activePool returns a pool that may get chains and workers, or else nil and the refusal.
func (t *tx) activePool(id placement.PoolID) (*placement.Pool, Result) {
	switch p := t.pool(id); {
	case t.level < placement.PoolsLevel:
		return nil, t.needsUpgrade("pool")
	case p == nil:
		return nil, unknownPool(id)
	case p.Deleted:
		return nil, refuse(placement.UnknownPool, "pool %s is deleted", id)
	default:
		return p, Result{}
	}
}

// storePool stores p with a new revision.
func (t *tx) storePool(p *placement.Pool) {
	t.setPool(p)
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangePool, ID: string(p.ID), Pool: p.ID})
}

// checkPoolGeneration refuses a write that requires another generation of the pool. 0 requires none.
func (t *tx) checkPoolGeneration(id placement.PoolID, want placement.Generation) Result {
	switch p := t.pool(id); {
	case want == 0:
	case t.level < feature.Steady:
		return t.needsUpgrade("a conditional change of a pool")
	case p == nil:
		return refuse(placement.StaleGeneration, "pool %.80s does not exist, and so is not at generation %d", id, want)
	case p.Generation != want:
		return refuse(placement.StaleGeneration, "pool %s is at generation %d, not %d; read it again", id, p.Generation, want)
	}
	return Result{}
}

func (t *tx) putPool(b *PutPool) Result {
	if t.level < placement.PoolsLevel {
		return t.needsUpgrade("pool")
	}
	if b.Settings != nil && t.level < placement.PoolSettingsLevel {
		return t.needsUpgrade("settings")
	}
	p := &placement.Pool{
		ID: b.Pool, Slots: b.Slots, OnDemand: b.OnDemand, OnSilence: cmp.Or(b.OnSilence, placement.SilenceStop),
		ChainsMax: b.ChainsMax, Settings: b.settings(t.pool(b.Pool)), Created: t.now,
	}
	if err := p.Check(); err != nil {
		return refuse(placement.Invalid, "%v", err)
	}
	if r := t.checkPoolGeneration(p.ID, b.IfGeneration); !r.OK() {
		return r
	}
	switch old := t.pool(p.ID); {
	case old == nil:
		return t.createPool(p)
	case old.Deleted:
		return refuse(placement.Exists, "pool %s is deleted, but its workers still own chains; retry when they have stopped", p.ID)
	case b.CreateOnly:
		return refuse(placement.Exists, "pool %s exists already", p.ID)
	default:
		return t.updatePool(old, p)
	}
}

func (t *tx) updatePool(old, wanted *placement.Pool) Result {
	const fixed = "%s: pool %s has %v, not %v, and that never changes; create another pool"
	switch {
	case wanted.Slots != old.Slots:
		return refuse(placement.Exists, fixed, "slots", old.ID, old.Slots, wanted.Slots)
	case wanted.OnDemand != old.OnDemand:
		return refuse(placement.Exists, fixed, "on_demand", old.ID, old.OnDemand, wanted.OnDemand)
	case wanted.OnSilence != old.OnSilence:
		return refuse(placement.Exists, fixed, "on_silence", old.ID, old.OnSilence, wanted.OnSilence)
	case wanted.ChainsMax != old.ChainsMax || !wanted.Policy().Equal(old.Policy()):
		p := *old
		p.ChainsMax = wanted.ChainsMax
		p.Settings = wanted.Settings
		return t.changeSettings(old, &p)
	}
	return Result{}
}

// createPool creates a pool and the chains of its slots, unless one of its ids is taken
// (docs/internals/rules.md#w9).
func (t *tx) createPool(p *placement.Pool) Result {
	prefix, taken := string(p.ID)+"-", placement.ChainID("")
	t.chains.Ascend(placement.ChainID(prefix), func(id placement.ChainID, _ *placement.Chain) bool {
		if p.Reserves(id) {
			taken = id
		}
		return taken == "" && strings.HasPrefix(string(id), prefix)
	})
	if taken != "" {
		return refuse(placement.Exists, "pool %s needs the id of chain %s, which exists; choose another name", p.ID, taken)
	}
	spec := t.specs.intern(p.DefaultSpec())
	if size, ok := t.hasRoom(t.enforcedQuota(), poolMemory+int64(p.Slots)*memoryOfChain(p.Slot(p.Slots), spec)); !ok {
		return Result{Code: placement.QuotaExceeded, Detail: size.refusal("this pool")}
	}
	p.Generation = placement.Generation(t.rev + 1)
	p.Starting = p.Policy().WorkersMin > 0
	t.storePool(p)
	for i := range p.Slots {
		t.putChain(&placement.Chain{ID: p.Slot(i), Spec: spec, Generation: p.Generation})
	}
	return Result{Created: true}
}

// deletePool deletes a pool's chains and stops its workers. The pool stays in the state until its last
// session has ended. Otherwise a new pool with the same name could map keys differently while old workers
// still run (docs/internals/rules.md#w9).
func (t *tx) deletePool(b *DeletePool) Result {
	old := t.pool(b.Pool)
	switch {
	case t.level < placement.PoolsLevel:
		return t.needsUpgrade("pool")
	case old == nil:
		return refuse(placement.UnknownPool, "pool %.80s does not exist", b.Pool)
	}
	if r := t.checkPoolGeneration(b.Pool, b.IfGeneration); !r.OK() || old.Deleted {
		return r
	}
	p := *old
	p.Deleted, p.Brake, p.Generation = true, placement.Brake{}, placement.Generation(t.rev+1)
	t.storePool(&p)
	m := t.pools.membersOf(p.ID)
	chains, workers := mapOf(m.chains).Keys(), mapOf(m.workers).Keys()
	for _, id := range chains {
		t.removeChain(t.chain(id))
	}
	for _, id := range workers {
		t.beginWorkerStop(t.worker(id))
	}
	t.finishPoolDeletion(p.ID)
	return Result{}
}

// finishPoolDeletion removes a deleted pool if it has no worker left.
func (t *tx) finishPoolDeletion(id placement.PoolID) {
	if t.pool(id).Deleted && t.pools.membersOf(id).workers.Len() == 0 {
		t.dropPool(id)
		t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangePool, ID: string(id), Deleted: true, Pool: id})
	}
}

func (t *tx) setBrake(b *SetBrake) Result {
	old, refusal := t.activePool(b.Pool)
	switch {
	case old == nil:
		return refusal
	case b.For < 0 || b.For > placement.DurationMax || b.ChainsMax < 0:
		return refuse(placement.Invalid, "brake: %v is not within 0s..%v, or %d is below 0", b.For, placement.DurationMax, b.ChainsMax)
	}
	p := *old
	if p.Brake = (placement.Brake{}); b.For > 0 {
		p.Brake = placement.Brake{Until: t.now.Add(b.For), ChainsMax: b.ChainsMax}
	}
	if p.Brake != old.Brake {
		t.storePool(&p)
	}
	return Result{}
}

func (t *tx) resumePools(b *ResumePools) Result {
	if b.Lineage != t.lineage {
		return refuse(placement.StaleEpoch, "the leases were awaited in lineage %.40q, the cluster is in %q", b.Lineage, t.lineage)
	}
	if !t.pools.grantsSuspended {
		return Result{}
	}
	t.pools.grantsSuspended = false
	mapOf(t.pools.formerChains).Clear()
	t.nextRevision()
	for _, p := range mapOf(t.pools.all).Values() {
		t.storePool(p)
	}
	return Result{}
}

// specWithInheritedPool returns the operation's spec, not yet normalized, with the existing chain's pool
// filled in. So a client that does not know pools cannot take a chain out of its pool. old is nil for a new
// chain.
func (b *PutChain) specWithInheritedPool(old *placement.Chain) (placement.Spec, error) {
	spec := b.Spec.spec()
	switch {
	case old == nil || spec.Pool == old.Spec.Pool:
	case old.Spec.Pool == "":
		return spec, fmt.Errorf("pool: chain %s has copies, and cannot join a pool; delete it, and create it again", old.ID)
	case spec.Pool != "":
		return spec, fmt.Errorf("pool: chain %s belongs to pool %s, and that never changes", old.ID, old.Spec.Pool)
	case !spec.Owned && !b.KeepOwned:
		return spec, fmt.Errorf("owned: chain %s belongs to pool %s, and so always needs an owner", old.ID, old.Spec.Pool)
	default:
		if spec.Pool = old.Spec.Pool; spec.Desired == placement.DesiredDefault { // undo the API's default
			spec.Desired = 0
		}
	}
	return spec, nil
}

// mayCreateChain refuses a new chain if a pool reserves its id, or if the chain's own pool is missing or full.
func (t *tx) mayCreateChain(id placement.ChainID, spec *placement.Spec) Result {
	if t.pools.all.Len() > 0 {
		if p := new(t.liveView()).ReservedBy(id); p != nil {
			return refuse(placement.Exists, "chain id %s is reserved: only pool %s creates that chain; choose another id", id, p.ID)
		}
	}
	if spec.Pool == "" {
		return Result{}
	}
	p, refusal := t.activePool(spec.Pool)
	if p != nil && t.isPoolFull(p) {
		return refuse(placement.PoolFull, "pool %s has reached its chains_max of %d; delete chains, or raise it", p.ID, p.ChainsMax)
	}
	return refusal
}

// isPoolFull reports whether a pool may get no more chains.
func (t *tx) isPoolFull(p *placement.Pool) bool {
	return p.ChainsMax > 0 && t.pools.membersOf(p.ID).chains.Len() >= p.ChainsMax
}

// deletePoolChain leaves neither a tombstone nor a version, because the chain has no copies.
func (t *tx) deletePoolChain(c *placement.Chain) Result {
	if p := t.pool(c.Spec.Pool); p != nil && p.Slots > 0 && p.Reserves(c.ID) {
		return refuse(placement.Invalid,
			"chain %s is a slot of pool %s, and its keys need it; to delete all slots: holdfast pool delete %[2]s", c.ID, p.ID)
	}
	t.removeChain(c)
	return Result{Chain: c}
}

// useKeys creates and grants the chains of keys that are used for the first time
// (docs/internals/rules.md#w10).
func (t *tx) useKeys(b *UseKeys) Result {
	p, refusal := t.activePool(b.Pool)
	switch {
	case p == nil:
		return refusal
	case !p.OnDemand:
		return refuse(placement.Invalid, "pool %s creates no chains on demand", p.ID)
	}
	v, spec, quota := t.liveView(), t.specs.intern(p.DefaultSpec()), t.enforcedQuota()
	return applyEachItem("keys", b.Items, func(x Use) placement.Code {
		id, err := p.ChainOf(x.Key)
		switch {
		case err != nil:
			return placement.Invalid
		case t.chain(id) != nil:
			return placement.Accepted
		case t.isPoolFull(p):
			return placement.PoolFull
		}
		if _, ok := t.hasRoom(quota, memoryOfChain(id, spec)+int64(len(x.Key))); !ok {
			return placement.QuotaExceeded
		}
		c, w := &placement.Chain{ID: id, Spec: spec, Key: x.Key}, t.worker(x.To)
		if !v.MayGrant(c, w).OK() {
			return placement.NoWorker
		}
		if t.owners.of(id).Vacant() { // else the owner of a deleted chain with this id has yet to give it back
			t.setWorkerOwner(id, w, placement.Reason{Name: placement.ReasonFirstUse}, new(placement.Owner))
		}
		c.Generation = placement.Generation(t.nextRevision())
		t.state.putChain(c)
		return placement.Accepted
	})
}

// applyEachItem applies the items of an operation, and returns a code for each.
func applyEachItem[T any](field string, items []T, apply func(T) placement.Code) Result {
	if len(items) > ItemsMax {
		return refuse(placement.Invalid, "%s: %d given, at most %d fit one operation", field, len(items), ItemsMax)
	}
	r := Result{Items: make([]placement.Code, len(items))}
	for i, x := range items {
		r.Items[i] = apply(x)
	}
	return r
}

// nonPoolChain returns the chain, or nil if it does not exist or belongs to a pool. A pool's chain has no
// copies, so any copy with its id comes from a different chain.
func (s *state) nonPoolChain(id placement.ChainID) *placement.Chain {
	if c := s.chain(id); c != nil && c.Spec.Pool == "" {
		return c
	}
	return nil
}

// checkNotPoolChain refuses an operation on the copies or the content of a pool's chain.
func (t *tx) checkNotPoolChain() placement.Verdict {
	var id placement.ChainID
	switch b := t.op.Body.(type) {
	case *CommitContent:
		id = b.Chain
	case *ReplaceContent:
		id = b.Chain
	case *AwaitContent:
		id = b.Chain
	case *RevertChain:
		id = b.Chain
	case *Force:
		id = b.Chain
	case *CancelMove:
		id = b.Chain
	case *Decide:
		id = b.Decision.Chain
	default:
		return placement.Verdict{}
	}
	return t.chain(id).MayHaveCopies()
}
