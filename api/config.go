package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Config is the replicated configuration. PATCH /v1/config changes only the given keys;
// there, null means the default. The doc tags appear in the help of "holdfast config set", in the
// OpenAPI document, and in docs/reference/configuration.md.
type Config struct {
	ScoreFloor         float64  `json:"score_floor" required:"false" doc:"score below which the rebalancer may move a copy"`
	LazyFloor          float64  `json:"lazy_floor" required:"false" doc:"score_floor of chains with the policy lazy"`
	HysteresisGap      float64  `json:"hysteresis_gap" required:"false" doc:"by how much a node must score higher before a copy moves to it"`
	Cooldown           Duration `json:"cooldown" required:"false" doc:"how long after a move the rebalancer may not move the chain again"`
	ConstraintCooldown Duration `json:"constraint_cooldown" required:"false" doc:"least time between two moves that fix a chain's constraints or spread"`
	TickInterval       Duration `json:"tick_interval" required:"false" doc:"how often the leader plans if nothing changes"`
	RepairDelay        Duration `json:"repair_delay" required:"false" doc:"how long a copy may be unreachable before it is replaced"`
	RepairPauseMax     Duration `json:"repair_pause_max" required:"false" doc:"how long repair pauses at most when many nodes vanish at once"`
	SickAfter          Duration `json:"sick_after" required:"false" doc:"how long a node that still gossips may fail its probes before it is sick"`
	SwapMode           string   `json:"swap_mode" required:"false" doc:"whether a move copies first (place-first) or deletes first (evict-first)"`
	MovesMax           int      `json:"moves_max" required:"false" doc:"open moves in the cluster; a quarter is reserved for repairs"`
	BalanceMovesMax    int      `json:"balance_moves_max" required:"false" doc:"open moves of the rebalancer, at most moves_max; 0 turns them off"`
	DrainMovesMax      int      `json:"drain_moves_max" required:"false" doc:"open moves of drains, at most moves_max"`
	NodeMovesInMax     int      `json:"node_moves_in_max" required:"false" doc:"open moves to one node, without repairs"`
	NodeMovesOutMax    int      `json:"node_moves_out_max" required:"false" doc:"open moves away from one node"`
	RepairMovesInMax   int      `json:"repair_moves_in_max" required:"false" doc:"open repairs to one node"`
	MoveDeadline       Duration `json:"move_deadline" required:"false" doc:"how long a move may make no progress before it is cancelled"`
	QuarantineAfter    int      `json:"quarantine_after" required:"false" doc:"failed targets in a row after which a chain is quarantined"`
	BackoffMin         Duration `json:"backoff_min" required:"false" doc:"first wait after a failed target, at most backoff_max; it doubles"`
	BackoffMax         Duration `json:"backoff_max" required:"false" doc:"longest wait after a failed target"`
	DropGrace          Duration `json:"drop_grace" required:"false" doc:"how long a copy is still served after it has been given up"`
	RequestTTL         Duration `json:"request_ttl" required:"false" doc:"how long the answer to an idempotency key is remembered"`
	TombstoneTTL       Duration `json:"tombstone_ttl" required:"false" doc:"how long the id of a deleted chain is remembered"`
	ForcedTTL          Duration `json:"forced_ttl" required:"false" doc:"how long an operator's move may wait before it is dropped"`
	MaxVoters          int      `json:"max_voters" required:"false" doc:"most nodes that vote; an odd number"`
	DeadServerTimeout  Duration `json:"dead_server_timeout" required:"false" doc:"after how long a dead voter without a replacement is removed"`
	WriteCopies        int      `json:"write_copies" required:"false" doc:"disks that store an upload before it is confirmed; 0 is a majority"`
	ContentSizeMax     int64    `json:"content_size_max" required:"false" doc:"largest content of a chain, in bytes"`
	MoveBandwidth      int64    `json:"move_bandwidth" required:"false" doc:"expected bytes per second of a move; 0 ignores what moves cost"`
	MoveHorizon        Duration `json:"move_horizon" required:"false" doc:"time in which a move must repay its cost, with move_bandwidth"`
	LeaseTTL           Duration `json:"lease_ttl" required:"false" doc:"how long an owner may act after it last renewed its lease"`
	HandoverTimeout    Duration `json:"handover_timeout" required:"false" doc:"how long an owner may take to give a chain back"`
	OwnerCooldown      Duration `json:"owner_cooldown" required:"false" doc:"how long after a hand-over the rebalancer may not change the owner"`
	DeleteGrace        Duration `json:"delete_grace" required:"false" doc:"how long a deletion can be undone; 0s makes it final"`

	BalanceResources Names   `json:"balance_resources,omitempty" required:"false" doc:"what is balanced: load, bytes, copies, named resources, * for all named"`
	DiskFull         float64 `json:"disk_full,omitempty" required:"false" doc:"share of a node's capacity from which copies leave it"`

	// StateQuota stays as it is if a PUT leaves it out.
	StateQuota Quota `json:"state_quota,omitempty" required:"false" doc:"memory that the state may take: a size, auto, warn (auto without refusals) or off"`
	// ReturnBanCooldowns is a whole number. It stays as it is if a PUT leaves it out.
	ReturnBanCooldowns json.Number `json:"return_ban_cooldowns,omitempty" required:"false" doc:"cooldowns before the rebalancer may move a copy back; 0 turns the ban off"`
	// LoadHalfLife trades moves for balance: a longer one makes fewer moves, and "0s" turns the slow average
	// off. It stays as it is if a PUT leaves it out.
	LoadHalfLife HalfLife `json:"load_half_life,omitempty" required:"false" doc:"half-life of the load that copies follow"`
	// EvictAfter is a duration such as "30s"; with "0s", a copy does not wait. It stays as it is if a PUT leaves
	// it out.
	EvictAfter string `json:"evict_after,omitempty" required:"false" doc:"wait below the floor before a move"`
	// EvictShare is above 0 and at most 1. Set it to about 0.05 if your scores follow the load of a node. It stays as
	// it is if a PUT leaves it out.
	EvictShare float64 `json:"evict_share,omitempty" required:"false" doc:"share that scores evict per round; not 0"`
}

// HalfLife is a duration as text, such as "30m". Unlike with a [Duration], "0s" differs from no value.
type HalfLife string

// Names is a list of names joined by commas, such as "load,bytes". In JSON it is a list of strings.
// Unlike a slice, it leaves [Config] comparable.
type Names string

// MarshalJSON writes the list, or null if it is empty.
func (n Names) MarshalJSON() ([]byte, error) {
	if n == "" {
		return []byte("null"), nil
	}
	return json.Marshal(strings.Split(string(n), ","))
}

// UnmarshalJSON reads a list of at least one name, or null as "".
func (n *Names) UnmarshalJSON(data []byte) error {
	var list []string
	if err := json.Unmarshal(data, &list); err != nil {
		return fmt.Errorf(`%.40s is not a list of names, such as ["load","bytes"]`, data)
	}
	if list != nil && len(list) == 0 {
		return errors.New("the list is empty: give at least one name, or null for the default")
	}
	for _, name := range list {
		if name == "" || strings.Contains(name, ",") {
			return fmt.Errorf("%.40q is not a name", name)
		}
	}
	*n = Names(strings.Join(list, ","))
	return nil
}
