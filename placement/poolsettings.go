package placement

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// PoolSettingsLevel is the feature level that adds pool settings, the weights and conditions of workers,
// and the record of worker crashes.
const PoolSettingsLevel = feature.PoolSettings

// PoolSettings are the settings of a pool that can change while it runs. Zero values are the defaults.
// They are immutable.
type PoolSettings struct {
	WorkerChainsMax int // limit of chains for each worker that sets no limit of its own; 0 = no limit
	WorkersMin      int // a starting pool grants no chain until it has this many workers

	// Weight, Require and Prefer are defaults for the specs of the pool's chains. Weight is in millionths; 0 =
	// 1.0.
	Weight  int64
	Require []string
	Prefer  []string

	Scored          bool          // the installed scorer places the chains
	Cooldown        time.Duration // 0 = the cluster's setting; see [View.PoolCooldown]
	HandoverTimeout time.Duration // 0 = the cluster's setting
	NoQuarantine    bool          // no chain is blamed for crashes
}

// Policy returns the settings of the pool. p may be nil.
func (p *Pool) Policy() PoolSettings {
	if p == nil || p.Settings == nil {
		return PoolSettings{}
	}
	return *p.Settings
}

// Equal reports whether the settings are the same.
func (s PoolSettings) Equal(t PoolSettings) bool {
	return s.WorkerChainsMax == t.WorkerChainsMax && s.WorkersMin == t.WorkersMin &&
		s.Weight == t.Weight && slices.Equal(s.Require, t.Require) && slices.Equal(s.Prefer, t.Prefer) &&
		s.Scored == t.Scored && s.Cooldown == t.Cooldown && s.HandoverTimeout == t.HandoverTimeout &&
		s.NoQuarantine == t.NoQuarantine
}

// Check returns an error that starts with the name of the invalid setting, if there is one.
func (s PoolSettings) Check() error {
	switch {
	case s.WorkerChainsMax < 0:
		return FieldErrorf("worker_chains_max", "%d is below 1", s.WorkerChainsMax)
	case s.WorkersMin < 0:
		return FieldErrorf("workers_min", "%d is below 1", s.WorkersMin)
	case s.Cooldown != 0 && (s.Cooldown < time.Second || s.Cooldown > DurationMax):
		return FieldErrorf("cooldown", "%v is not within 1s..%v", s.Cooldown, DurationMax)
	case s.HandoverTimeout != 0 && (s.HandoverTimeout < time.Second || s.HandoverTimeout > time.Hour):
		return FieldErrorf("handover_timeout", "%v is not within 1s..1h", s.HandoverTimeout)
	}
	return cmp.Or(checkWeight(s.Weight), checkExpressions(Spec{Require: s.Require, Prefer: s.Prefer}))
}

// checkWeight returns an error if a weight is out of range. It accepts 0, which stands for the default.
func checkWeight(millionths int64) error {
	if millionths < 0 || millionths > WeightMax*int64(ScoreOne) {
		return FieldErrorf("weight", "must be above 0 and at most %d", int64(WeightMax))
	}
	return nil
}

// Fill sets the empty fields of a spec to the pool's defaults. Call it before [Spec.Normalize].
func (s PoolSettings) Fill(spec *Spec) {
	spec.Weight = cmp.Or(spec.Weight, s.Weight)
	if len(spec.Require) == 0 {
		spec.Require = s.Require
	}
	if len(spec.Prefer) == 0 {
		spec.Prefer = s.Prefer
	}
}

// DefaultSpec returns the spec of the chains that a valid pool creates itself.
func (p *Pool) DefaultSpec() *Spec {
	spec := Spec{Pool: p.ID}
	p.Policy().Fill(&spec)
	spec, err := spec.Normalize()
	if err != nil {
		panic(err) // see Pool.Check
	}
	return &spec
}

// Follow updates a normalized spec after the pool's settings have changed: each field that still has the
// default of the old settings gets the new default.
func (s PoolSettings) Follow(old PoolSettings, spec Spec) Spec {
	if spec.Weight == cmp.Or(old.Weight, int64(ScoreOne)) {
		spec.Weight = cmp.Or(s.Weight, int64(ScoreOne))
	}
	if slices.Equal(spec.Require, old.Require) {
		spec.Require = s.Require
	}
	if slices.Equal(spec.Prefer, old.Prefer) {
		spec.Prefer = s.Prefer
	}
	return spec
}

// PoolCooldown returns the cooldown of a pool's chain. The chain's own setting comes first, and then the
// pool's. If neither is set, a pool with [PoolSettings].Scored uses the cluster's cooldown, and other pools
// use owner_cooldown.
func (v *View) PoolCooldown(spec *Spec) time.Duration {
	if spec.Cooldown != nil {
		return *spec.Cooldown
	}
	s := v.Pool(spec.Pool).Policy()
	if s.Scored {
		return cmp.Or(s.Cooldown, v.Config.Cooldown)
	}
	return cmp.Or(s.Cooldown, v.Config.OwnerCooldown)
}

// HandoverTimeout returns how long a worker of a pool may take to give a chain back. With pool "", it
// returns that time for nodes.
func (v *View) HandoverTimeout(pool PoolID) time.Duration {
	return cmp.Or(v.Pool(pool).Policy().HandoverTimeout, v.Config.HandoverTimeout)
}

// HoldsMax is how many worker names in one pool can be cordoned or draining.
const HoldsMax = 256

// Holds lists the worker names that an operator has cordoned or is draining, sorted. A hold also applies to
// later workers with the same name. Holds is immutable.
type Holds struct{ Names []Hold }

// Hold cordons or drains all workers with one name.
type Hold struct {
	Name        string
	Eligibility Eligibility
}

// List returns the holds. h may be nil.
func (h *Holds) List() []Hold {
	if h == nil {
		return nil
	}
	return h.Names
}

// Of returns the eligibility of a name, or "" if it has no hold. h may be nil.
func (h *Holds) Of(name string) Eligibility {
	for _, hold := range h.List() {
		if hold.Name == name {
			return hold.Eligibility
		}
	}
	return ""
}

// With returns a copy of the holds in which the worker name has the eligibility e. An empty e removes the
// name's hold. The result is nil if no hold is left.
func (h *Holds) With(name string, e Eligibility) *Holds {
	list := slices.DeleteFunc(slices.Clone(h.List()), func(hold Hold) bool { return hold.Name == name })
	if e != "" {
		list = append(list, Hold{name, e})
	}
	if len(list) == 0 {
		return nil
	}
	slices.SortFunc(list, func(a, b Hold) int { return cmp.Compare(a.Name, b.Name) })
	return &Holds{list}
}
