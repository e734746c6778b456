package placement

import (
	"math"
	"slices"
	"time"
)

// Limits of a chain's spec.
const (
	DesiredMin     = 1
	DesiredMax     = 9
	DesiredDefault = 3
	WeightMax      = 1_000_000
	SizeBytesMax   = 1 << 50
)

// Policy says how eagerly the rebalancer moves a chain.
type Policy string

// Policies. Lazy uses Config.LazyFloor instead of Config.ScoreFloor. The rebalancer never moves a pinned
// chain.
const (
	PolicyEager  Policy = "eager"
	PolicyLazy   Policy = "lazy"
	PolicyPinned Policy = "pinned"
)

// Spec is what a user wants for a chain. A nil field means the cluster's configuration.
// [Spec.Normalize] replaces zero fields that have a fixed default.
type Spec struct {
	Desired     int            // live copies wanted, 1 to 9, default 3
	MinReady    int            // live copies that a voluntary drop must leave; 0 = depends on the swap mode
	SizeBytes   int64          // expected bytes of one copy, 0 to SizeBytesMax
	Weight      int64          // load of one copy in millionths, default 1,000,000 (1.0)
	Labels      Labels         // set by the user
	Policy      Policy         // default eager
	Floor       *float64       // score floor in [0,1], nil = configuration
	Gap         *float64       // hysteresis gap in [0,1], nil = configuration
	Cooldown    *time.Duration // nil = configuration
	RepairDelay *time.Duration // nil = configuration
	Require     []string       // label expressions that a holder's node must satisfy
	Prefer      []string       // label expressions that a holder's node should satisfy
	Spread      Spread         // how copies should spread over zones, default even
	MaxPerZone  int            // copies that one zone should have at most, 1 to 9; 0 = as Spread says

	// AntiAffinity names chains whose nodes this chain should avoid. Colocate names chains whose nodes it
	// should share. Each entry is a label ("key=value") or an id ("chain=id").
	AntiAffinity []string
	Colocate     []string
	Near         []string // label expressions: holders should have a short round trip to nodes that satisfy them

	Owned bool // one of the holders owns the chain; since feature level 4

	Uses    Resources // what one copy takes of the nodes' named resources; since feature level 7
	Isolate Isolation // copies never share this failure domain, even if the chain then lacks one; feature level 7

	Pool PoolID // a worker of this pool owns the chain: Owned is set, and Desired is 0; since feature level 10

	// Acks makes the chain a database: its software replicates itself, and confirms a write only when this many
	// replicas have it. Acks implies Owned, and never changes. nil = not a database. Since feature level 11.
	Acks *int
	// OnSilence is [SilenceContinue] if the primary keeps serving while the leader is unreachable, as long as its
	// replicas renew its lease. "" = the primary stops. Since feature level 12.
	OnSilence Silence
}

// Spread says how the copies of a chain should spread over the zones.
type Spread string

// Spreads. Even puts as few copies into one zone as the number of zones with eligible nodes
// allows.
const (
	SpreadEven Spread = "even"
	SpreadNone Spread = "none"
)

// Normalize returns the spec with its fixed defaults, or an error that starts with the name
// of the invalid field.
func (s Spec) Normalize() (Spec, error) {
	if s.Pool != "" {
		if err := s.checkPoolChain(); err != nil {
			return s, err
		}
		s.Owned = true
	} else if s.Desired == 0 {
		s.Desired = DesiredDefault
	}
	if s.Weight == 0 {
		s.Weight = int64(ScoreOne)
	}
	if s.Policy == "" {
		s.Policy = PolicyEager
	}
	if s.Spread == "" {
		s.Spread = SpreadEven
	}
	switch {
	case s.Pool == "" && (s.Desired < DesiredMin || s.Desired > DesiredMax):
		return s, FieldErrorf("desired", "%d is not within %d..%d", s.Desired, DesiredMin, DesiredMax)
	case s.MinReady < 0 || s.MinReady > s.Desired:
		return s, FieldErrorf("min_ready", "%d is not within 1..desired (%d)", s.MinReady, s.Desired)
	case s.SizeBytes < 0 || s.SizeBytes > SizeBytesMax:
		return s, FieldErrorf("size_bytes", "%d is not within 0..%d", s.SizeBytes, int64(SizeBytesMax))
	case s.Weight < 1 || s.Weight > WeightMax*int64(ScoreOne):
		return s, FieldErrorf("weight", "must be above 0 and at most %d", int64(WeightMax))
	case s.Spread != SpreadEven && s.Spread != SpreadNone:
		return s, FieldErrorf("spread", "%q is none of even, none", s.Spread)
	case s.MaxPerZone < 0 || s.MaxPerZone > DesiredMax:
		return s, FieldErrorf("max_per_zone", "%d is not within 1..%d", s.MaxPerZone, DesiredMax)
	case s.Isolate != "" && s.Isolate != IsolateZone && s.Isolate != IsolateRack:
		return s, FieldErrorf("isolate", "%q is none of zone, rack", s.Isolate)
	case s.Policy != PolicyEager && s.Policy != PolicyLazy && s.Policy != PolicyPinned:
		return s, FieldErrorf("policy", "%q is none of eager, lazy, pinned", s.Policy)
	}
	if s.Acks != nil {
		if err := s.checkAcks(); err != nil {
			return s, err
		}
		s.Owned = true
	}
	if s.OnSilence == SilenceStop {
		s.OnSilence = ""
	}
	if err := s.checkOnSilence(); err != nil {
		return s, err
	}
	if err := checkFraction("floor", s.Floor); err != nil {
		return s, err
	}
	if err := checkFraction("gap", s.Gap); err != nil {
		return s, err
	}
	if err := checkDuration("cooldown", s.Cooldown); err != nil {
		return s, err
	}
	if err := checkDuration("repair_delay", s.RepairDelay); err != nil {
		return s, err
	}
	if err := s.Labels.Check(); err != nil {
		return s, FieldErrorf("labels", "%w", err)
	}
	if err := s.Uses.Check(); err != nil {
		return s, FieldErrorf("uses", "%w", err)
	}
	return s, checkExpressions(s)
}

// Equal reports whether the specs are identical. It distinguishes zero from minus zero.
func (s *Spec) Equal(t *Spec) bool {
	return s == t || s.Desired == t.Desired && s.MinReady == t.MinReady && s.SizeBytes == t.SizeBytes && s.Weight == t.Weight &&
		s.Policy == t.Policy && s.Spread == t.Spread && s.MaxPerZone == t.MaxPerZone && s.Owned == t.Owned &&
		s.Isolate == t.Isolate && s.Pool == t.Pool && sameValue(s.Acks, t.Acks) && slices.Equal(s.Uses, t.Uses) &&
		s.OnSilence == t.OnSilence && sameFloat(s.Floor, t.Floor) && sameFloat(s.Gap, t.Gap) &&
		sameValue(s.Cooldown, t.Cooldown) && sameValue(s.RepairDelay, t.RepairDelay) &&
		slices.Equal(s.Labels, t.Labels) && slices.Equal(s.Require, t.Require) && slices.Equal(s.Prefer, t.Prefer) &&
		slices.Equal(s.AntiAffinity, t.AntiAffinity) && slices.Equal(s.Colocate, t.Colocate) && slices.Equal(s.Near, t.Near)
}

// sameFloat reports whether two optional floats are equal. It distinguishes zero from minus zero.
func sameFloat(a, b *float64) bool {
	return sameValue(a, b) && (a == nil || math.Signbit(*a) == math.Signbit(*b))
}

func sameValue[T comparable](a, b *T) bool {
	return a == b || a != nil && b != nil && *a == *b
}

func checkExpressions(s Spec) error {
	for _, list := range []struct {
		field string
		exprs []string
		check func(string) error
	}{
		{"require", s.Require, CheckExpression},
		{"prefer", s.Prefer, CheckExpression},
		{"near", s.Near, CheckExpression},
		{"anti_affinity", s.AntiAffinity, CheckPeer},
		{"colocate", s.Colocate, CheckPeer},
	} {
		if len(list.exprs) > ExpressionsMax {
			return FieldErrorf(list.field, "%d expressions given, at most %d are allowed", len(list.exprs), ExpressionsMax)
		}
		for _, e := range list.exprs {
			if err := list.check(e); err != nil {
				return FieldErrorf(list.field, "%w", err)
			}
		}
	}
	return nil
}

func checkFraction(field string, f *float64) error {
	if f != nil && (math.IsNaN(*f) || *f < 0 || *f > 1) {
		return FieldErrorf(field, "%v is not within 0..1", *f)
	}
	return nil
}

// DurationMax is the maximum of every configured duration: one year.
const DurationMax = 365 * 24 * time.Hour

func checkDuration(field string, d *time.Duration) error {
	if d != nil && (*d < 0 || *d > DurationMax) {
		return FieldErrorf(field, "%v is not within 0s..%v", *d, DurationMax)
	}
	return nil
}
