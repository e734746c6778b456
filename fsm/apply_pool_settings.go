package fsm

import (
	"github.com/holdfast-cluster/holdfast/placement"
)

// WithSettings returns the operation with these settings. They need [placement.PoolSettingsLevel].
func (b PutPool) WithSettings(s placement.PoolSettings) *PutPool {
	b.Settings = (*poolSettingsRecord)(&s)
	return &b
}

// settings returns the pool's settings after the operation. old is nil for a new pool.
func (b *PutPool) settings(old *placement.Pool) *placement.PoolSettings {
	switch s := (*placement.PoolSettings)(b.Settings); {
	case s == nil && old != nil:
		return old.Settings
	case s == nil || s.Equal(placement.PoolSettings{}):
		return nil
	default:
		return s
	}
}

// changeSettings stores a pool whose settings or chains_max have changed, and applies them to its chains.
func (t *tx) changeSettings(old, p *placement.Pool) Result {
	oldPolicy, newPolicy := old.Policy(), p.Policy()
	chains := t.chainsWithNewDefaults(p.ID, oldPolicy, newPolicy)
	var grows int64
	for _, c := range chains {
		grows += SpecMemory(c.Spec) - SpecMemory(t.chain(c.ID).Spec)
	}
	if size, ok := t.hasRoom(t.enforcedQuota(), grows); grows > 0 && !ok {
		return Result{Code: placement.QuotaExceeded, Detail: size.refusal("these defaults")}
	}
	v := t.liveView()
	if newPolicy.WorkersMin != oldPolicy.WorkersMin {
		owned := v.MembersOf(p.ID).Chains.Len() - t.owners.byNode.chainCount(placement.NodeID(p.ID)+":")
		p.Starting = newPolicy.WorkersMin > 0 && owned == 0
	}
	p.Generation = placement.Generation(t.rev + 1)
	t.storePool(p)
	for _, c := range chains {
		c.Generation = p.Generation
		t.putChain(c)
	}
	if newPolicy.NoQuarantine {
		for _, c := range v.Blamed(p) {
			t.retryChain(&RetryChain{Chain: c.ID})
		}
	}
	return Result{}
}

// chainsWithNewDefaults returns updated clones of the chains whose specs change with their pool's defaults.
func (t *tx) chainsWithNewDefaults(pool placement.PoolID, was, is placement.PoolSettings) (chains []*placement.Chain) {
	var before, after placement.Spec
	was.Fill(&before)
	is.Fill(&after)
	if before.Equal(&after) {
		return nil
	}
	t.pools.membersOf(pool).chains.Scan(func(id placement.ChainID, _ struct{}) bool {
		old := t.chain(id)
		if spec := is.Follow(was, *old.Spec); !spec.Equal(old.Spec) {
			c := old.Clone()
			c.Spec = t.specs.intern(&spec)
			chains = append(chains, c)
		}
		return true
	})
	return chains
}

// setPoolStarting records whether a pool waits for its minimum of workers. It adds no revision, because no
// reader waits for this change.
func (s *state) setPoolStarting(id placement.PoolID, starting bool) {
	old := s.pool(id)
	starting = starting && old.Policy().WorkersMin > 0
	if old.Starting != starting {
		p := *old
		p.Starting = starting
		s.setPool(&p)
	}
}

// checkPoolSpecSupported refuses the spec fields that a pool's chain may have only from
// [placement.PoolSettingsLevel] on. Older builds refuse them, and all servers must agree.
func (t *tx) checkPoolSpecSupported(spec *placement.Spec) error {
	if spec.Pool == "" || t.level >= placement.PoolSettingsLevel {
		return nil
	}
	field := spec.PoolSettingsField()
	if field == "" {
		return nil
	}
	return placement.FieldErrorf(field, "it is about copies, and a chain of pool %s has none; leave it out", spec.Pool)
}
