package placement

import (
	"cmp"
	"math"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// Config is the replicated configuration, which can change at run time. A chain may
// override floor, gap, cooldown and repair delay.
type Config struct {
	// ScoreFloor is the score below which the rebalancer may move a copy. 0..1, default 0.5.
	ScoreFloor float64
	// LazyFloor replaces ScoreFloor for chains with policy lazy. 0..1, default 0.25.
	LazyFloor float64
	// HysteresisGap is by how much a target's score must exceed the victim's. 0..1, default
	// 0.2.
	HysteresisGap float64
	// Cooldown is how long the rebalancer leaves a chain alone after a rebalance. Default 5 min; 0 = none.
	Cooldown time.Duration
	// ConstraintCooldown is the minimum time between two constraint moves of a chain.
	// Default 60 s (docs/internals/rules.md#s9).
	ConstraintCooldown time.Duration
	// TickInterval is how often the leader reconciles if nothing changes. 100 ms..10 s,
	// default 500 ms.
	TickInterval time.Duration
	// RepairDelay is how long a copy may be unreachable before it counts as lost. Default
	// 60 s.
	RepairDelay time.Duration
	// RepairPauseMax is the maximum length of a repair pause. Default 30 min.
	RepairPauseMax time.Duration
	// SickAfter is how long the probes of a node that still gossips may fail before it
	// counts as sick. Default 10 s (docs/internals/rules.md#s18).
	SickAfter time.Duration
	// SwapMode is whether moves copy or drop first. Default place-first.
	SwapMode SwapMode
	// MovesMax is the maximum number of open moves in the cluster, including repairs, for
	// which a quarter is reserved. Default 64. BalanceMovesMax and DrainMovesMax limit
	// balance and drain moves among them. Defaults 16 and 32.
	MovesMax, BalanceMovesMax, DrainMovesMax int
	// NodeMovesInMax and NodeMovesOutMax limit the open moves to and from one node, not counting repairs.
	// Defaults 2 and 4. A drain may exceed NodeMovesInMax by one, so that balance moves cannot block the
	// drain.
	NodeMovesInMax, NodeMovesOutMax int
	// RepairMovesInMax limits the open repairs to a node, in addition to NodeMovesInMax.
	// Default 4.
	RepairMovesInMax int
	// MoveDeadline is how long a pull may go without progress before it is cancelled.
	// Default 10 min.
	MoveDeadline time.Duration
	// QuarantineAfter is how many consecutive targets of a chain may fail before it is
	// quarantined. Default 5.
	QuarantineAfter int
	// BackoffMin and BackoffMax limit the wait after a failed target, which doubles each
	// time. Defaults 1 min and 1 h.
	BackoffMin, BackoffMax time.Duration
	// DropGrace is how long a dropping copy is still served. Default 5 s.
	DropGrace time.Duration
	// RequestTTL is how long the answer to a write is remembered, in cluster time. Default
	// 60 s (docs/internals/rules.md#s20).
	RequestTTL time.Duration
	// TombstoneTTL is how long a deleted chain is remembered. Default 168 h.
	TombstoneTTL time.Duration
	// ForcedTTL is how long a forced move may wait in the queue. Default 1 h.
	ForcedTTL time.Duration
	// MaxVoters is the maximum number of raft voters. 1, 3, 5, 7 or 9; default 5.
	MaxVoters int
	// DeadServerTimeout is how long a dead voter is kept if no standby can replace it. It is then removed,
	// provided that enough voters remain (docs/internals/rules.md#s16). Default 24 h.
	DeadServerTimeout time.Duration
	// WriteCopies is how many disks must store content before it is acknowledged. 0
	// (default) means ⌊desired/2⌋+1; more than desired means desired.
	WriteCopies int
	// ContentSizeMax is the maximum size of a chain's content in bytes. Default 64 GiB.
	ContentSizeMax int64
	// MoveBandwidth is the expected speed of a balance move, in bytes per second. It makes large chains harder
	// to move: the gap grows by the expected copy time divided by MoveHorizon. Default 0: a chain's size does
	// not affect the gap.
	MoveBandwidth int64
	// MoveHorizon is how long the benefit of a move is expected to last; see MoveBandwidth. 1
	// min..DurationMax, default 1 h.
	MoveHorizon time.Duration
	// LeaseTTL is how long an owner may act after it last renewed its lease, unless
	// [View.LeaseTTL] is longer. 1 s..5 min, default 5 s.
	LeaseTTL time.Duration
	// HandoverTimeout is how long an owner may take to give a chain back. Default 30 s.
	HandoverTimeout time.Duration
	// OwnerCooldown is how long the rebalancer leaves a new owner alone. Default 60 s.
	OwnerCooldown time.Duration
	// DeleteGrace is how long the deletion of a chain can be undone, and how long a replaced
	// version is kept. Default 24 h; 0 = deletions are final.
	DeleteGrace time.Duration
	// BalanceResources lists the resources whose use the rebalancer evens out, joined by commas: load, bytes,
	// copies, named resources, or * for all named resources. "" (default) means "load,bytes,*".
	BalanceResources string
	// DiskFull is the share of a node's capacity beyond which its disk counts as full. Copies move off such a
	// node, and it gets a new copy only if the chain needs its zone or rack. 0.1..1; 0 (default) means 0.95.
	DiskFull float64
	// StateQuota limits the memory of the state: past it, new chains and larger specs are refused. A new
	// cluster has QuotaAuto, an upgraded one only warns.
	StateQuota Quota
	// ReturnBanCooldowns is for how many cooldowns the rebalancer may not move a copy back to a node
	// that it has left. Default 10; [NoReturnBan] turns the ban off.
	ReturnBanCooldowns BanLength
	// LoadHalfLife is the half-life of the moving average of measured loads by which copies are placed. A longer
	// half-life causes fewer moves, but reacts later when load shifts. Default 40 min; [NoAverage] turns averaging
	// off.
	LoadHalfLife HalfLife
	// EvictAfter is how long a copy must stay below the floor before the rebalancer evicts it, or hands its
	// ownership over. Default 0: at once.
	EvictAfter time.Duration
	// EvictShare limits evictions from a node that a user's score rates low. It is the share of the node's
	// chains that may leave in one eviction round (see [Relief]); at least one chain always may. Above 0 and
	// up to 1. The default, 0, means 1: all chains may leave at once.
	EvictShare float64
}

// DefaultConfig returns the configuration of a new cluster.
func DefaultConfig() Config {
	return Config{
		ScoreFloor: 0.5, LazyFloor: 0.25, HysteresisGap: 0.2,
		Cooldown: 5 * time.Minute, ConstraintCooldown: time.Minute, TickInterval: 500 * time.Millisecond,
		RepairDelay: time.Minute, RepairPauseMax: 30 * time.Minute, SickAfter: 10 * time.Second,
		SwapMode: PlaceFirst,
		MovesMax: 64, BalanceMovesMax: 16, DrainMovesMax: 32,
		NodeMovesInMax: 2, NodeMovesOutMax: 4, RepairMovesInMax: 4,
		MoveDeadline: 10 * time.Minute, QuarantineAfter: 5,
		BackoffMin: time.Minute, BackoffMax: time.Hour,
		DropGrace: 5 * time.Second, RequestTTL: time.Minute, TombstoneTTL: 168 * time.Hour, ForcedTTL: time.Hour,
		MaxVoters: 5, DeadServerTimeout: 24 * time.Hour,
		ContentSizeMax: 64 << 30, MoveHorizon: time.Hour,
		LeaseTTL: 5 * time.Second, HandoverTimeout: 30 * time.Second, OwnerCooldown: time.Minute,
		DeleteGrace: 24 * time.Hour,
	}
}

// WithOwnership returns c with defaults in place of a zero LeaseTTL, HandoverTimeout or OwnerCooldown.
// Below feature level 4, all three are zero.
func (c Config) WithOwnership() Config {
	d := DefaultConfig()
	c.LeaseTTL = cmp.Or(c.LeaseTTL, d.LeaseTTL)
	c.HandoverTimeout = cmp.Or(c.HandoverTimeout, d.HandoverTimeout)
	c.OwnerCooldown = cmp.Or(c.OwnerCooldown, d.OwnerCooldown)
	return c
}

// WithoutOwnership returns c with LeaseTTL, HandoverTimeout and OwnerCooldown set to zero.
func (c Config) WithoutOwnership() Config {
	c.LeaseTTL, c.HandoverTimeout, c.OwnerCooldown = 0, 0, 0
	return c
}

// AtLevel returns the configuration in the form that is stored at the given feature level. Settings that
// need a higher level are zeroed.
func (c Config) AtLevel(level int) Config {
	if level < feature.Paced || c.EvictShare == 1 {
		c.EvictShare = 0
	}
	if level < feature.Steady {
		c.EvictAfter = 0
	}
	if level < feature.Steady || c.LoadHalfLife == halfLifeDefault {
		c.LoadHalfLife = 0
	}
	if level < ReturnBanLevel || c.ReturnBanCooldowns == ReturnCooldowns {
		c.ReturnBanCooldowns = 0
	}
	if level < QuotaLevel {
		c.StateQuota = QuotaUnset
	}
	if level < GoalsLevel {
		c.BalanceResources, c.DiskFull = "", 0
	}
	if level < feature.Versions {
		c.DeleteGrace = 0
	}
	if level < feature.Owners {
		return c.WithoutOwnership()
	}
	return c.WithOwnership()
}

// Validate returns an error that starts with the name of the first field that is out of
// range or contradicts another. The fields about owners may be zero.
func (c Config) Validate() error {
	owners := c.WithOwnership()
	for _, f := range []struct {
		name string
		v    float64
	}{
		{"score_floor", c.ScoreFloor},
		{"lazy_floor", c.LazyFloor},
		{"hysteresis_gap", c.HysteresisGap},
		{"evict_share", c.EvictShare},
	} {
		if math.IsNaN(f.v) || f.v < 0 || f.v > 1 {
			return FieldErrorf(f.name, "%v is not within 0..1", f.v)
		}
	}
	for _, f := range []struct {
		name      string
		v         time.Duration
		low, high time.Duration
	}{
		{"cooldown", c.Cooldown, 0, DurationMax},
		{"evict_after", c.EvictAfter, 0, DurationMax},
		{"constraint_cooldown", c.ConstraintCooldown, 0, DurationMax},
		{"tick_interval", c.TickInterval, 100 * time.Millisecond, 10 * time.Second},
		{"repair_delay", c.RepairDelay, 0, DurationMax},
		{"repair_pause_max", c.RepairPauseMax, time.Second, DurationMax},
		{"sick_after", c.SickAfter, time.Second, time.Hour},
		{"move_deadline", c.MoveDeadline, time.Second, DurationMax},
		{"backoff_max", c.BackoffMax, time.Second, DurationMax},
		{"backoff_min", c.BackoffMin, time.Second, c.BackoffMax},
		{"move_horizon", c.MoveHorizon, time.Minute, DurationMax},
		{"drop_grace", c.DropGrace, 0, time.Hour},
		{"request_ttl", c.RequestTTL, 10 * time.Second, time.Hour},
		{"tombstone_ttl", c.TombstoneTTL, time.Hour, DurationMax},
		{"delete_grace", c.DeleteGrace, 0, DurationMax},
		{"forced_ttl", c.ForcedTTL, time.Second, DurationMax},
		{"dead_server_timeout", c.DeadServerTimeout, time.Minute, DurationMax},
		{"lease_ttl", owners.LeaseTTL, time.Second, 5 * time.Minute},
		{"handover_timeout", owners.HandoverTimeout, time.Second, time.Hour},
		{"owner_cooldown", owners.OwnerCooldown, time.Second, DurationMax},
	} {
		if f.v < f.low || f.v > f.high {
			return FieldErrorf(f.name, "%v is not within %v..%v", f.v, f.low, f.high)
		}
	}
	if c.SwapMode != PlaceFirst && c.SwapMode != EvictFirst {
		return FieldErrorf("swap_mode", "%q is neither place-first nor evict-first", c.SwapMode)
	}
	if err := c.validateGoals(); err != nil {
		return err
	}
	return cmp.Or(c.validateCounts(), c.StateQuota.validate(), c.ReturnBanCooldowns.validate(), c.LoadHalfLife.validate())
}

func (c Config) validateCounts() error {
	for _, f := range []struct {
		name         string
		v, low, high int64
	}{
		{"moves_max", int64(c.MovesMax), 1, 1 << 20},
		{"balance_moves_max", int64(c.BalanceMovesMax), 0, int64(c.MovesMax)},
		{"drain_moves_max", int64(c.DrainMovesMax), 0, int64(c.MovesMax)},
		{"node_moves_in_max", int64(c.NodeMovesInMax), 1, 1 << 20},
		{"node_moves_out_max", int64(c.NodeMovesOutMax), 1, 1 << 20},
		{"repair_moves_in_max", int64(c.RepairMovesInMax), 1, 1 << 20},
		{"quarantine_after", int64(c.QuarantineAfter), 1, 1000},
		{"max_voters", int64(c.MaxVoters), 1, 9},
		{"write_copies", int64(c.WriteCopies), 0, DesiredMax},
		{"content_size_max", c.ContentSizeMax, 1, SizeBytesMax},
		{"move_bandwidth", c.MoveBandwidth, 0, SizeBytesMax},
	} {
		if f.v < f.low || f.v > f.high {
			return FieldErrorf(f.name, "%d is not within %d..%d", f.v, f.low, f.high)
		}
	}
	if c.MaxVoters%2 == 0 {
		return FieldErrorf("max_voters", "%d is even; give 1, 3, 5, 7 or 9", c.MaxVoters)
	}
	return nil
}

// FloorFor returns the score floor of a chain.
func (c Config) FloorFor(s *Spec) Score {
	f := c.ScoreFloor
	if s.Policy == PolicyLazy {
		f = c.LazyFloor
	}
	if s.Floor != nil {
		f = *s.Floor
	}
	score, _ := ScoreOf(f)
	return score
}

// GapFor returns the hysteresis gap of a chain.
func (c Config) GapFor(s *Spec) Score {
	f := c.HysteresisGap
	if s.Gap != nil {
		f = *s.Gap
	}
	score, _ := ScoreOf(f)
	return score
}

// CooldownFor returns the balance cooldown of a chain.
func (c Config) CooldownFor(s *Spec) time.Duration {
	if s.Cooldown != nil {
		return *s.Cooldown
	}
	return c.Cooldown
}

// RepairDelayFor returns the repair delay of a chain.
func (c Config) RepairDelayFor(s *Spec) time.Duration {
	if s.RepairDelay != nil {
		return *s.RepairDelay
	}
	return c.RepairDelay
}

// WriteCopiesFor returns how many disks must store the chain's content before it is
// acknowledged, 1..desired (docs/internals/rules.md#s3).
func (c Config) WriteCopiesFor(s *Spec) int {
	if c.WriteCopies == 0 {
		return s.Desired/2 + 1
	}
	return min(c.WriteCopies, s.Desired)
}

// movesKeptForRepair returns how many of the MovesMax open moves are reserved for repairs: a quarter, and
// at least one. If MovesMax is 1, nothing is reserved, so that other moves remain possible.
func (c Config) movesKeptForRepair() int { return min(max(c.MovesMax/4, 1), c.MovesMax-1) }

// BackoffFor returns how long a target is excluded after that many consecutive failures:
// BackoffMin, doubling up to BackoffMax.
func (c Config) BackoffFor(failures int) time.Duration {
	d := c.BackoffMin
	for range min(failures, 64) - 1 {
		if d *= 2; d >= c.BackoffMax {
			return c.BackoffMax
		}
	}
	return d
}
