package api

import (
	"encoding/json"
	"errors"
	"fmt"
	"strings"
)

// Config is the replicated configuration. PATCH /v1/config changes only the given keys;
// there, null means the default.
type Config struct {
	ScoreFloor         float64  `json:"score_floor" required:"false"`
	LazyFloor          float64  `json:"lazy_floor" required:"false"`
	HysteresisGap      float64  `json:"hysteresis_gap" required:"false"`
	Cooldown           Duration `json:"cooldown" required:"false"`
	ConstraintCooldown Duration `json:"constraint_cooldown" required:"false"`
	TickInterval       Duration `json:"tick_interval" required:"false"`
	RepairDelay        Duration `json:"repair_delay" required:"false"`
	RepairPauseMax     Duration `json:"repair_pause_max" required:"false"`
	SickAfter          Duration `json:"sick_after" required:"false"`
	SwapMode           string   `json:"swap_mode" required:"false"` // place-first, evict-first
	MovesMax           int      `json:"moves_max" required:"false"`
	BalanceMovesMax    int      `json:"balance_moves_max" required:"false"`
	DrainMovesMax      int      `json:"drain_moves_max" required:"false"`
	NodeMovesInMax     int      `json:"node_moves_in_max" required:"false"`
	NodeMovesOutMax    int      `json:"node_moves_out_max" required:"false"`
	RepairMovesInMax   int      `json:"repair_moves_in_max" required:"false"`
	MoveDeadline       Duration `json:"move_deadline" required:"false"`
	QuarantineAfter    int      `json:"quarantine_after" required:"false"`
	BackoffMin         Duration `json:"backoff_min" required:"false"`
	BackoffMax         Duration `json:"backoff_max" required:"false"`
	DropGrace          Duration `json:"drop_grace" required:"false"`
	RequestTTL         Duration `json:"request_ttl" required:"false"`
	TombstoneTTL       Duration `json:"tombstone_ttl" required:"false"`
	ForcedTTL          Duration `json:"forced_ttl" required:"false"`
	MaxVoters          int      `json:"max_voters" required:"false"`
	DeadServerTimeout  Duration `json:"dead_server_timeout" required:"false"`
	WriteCopies        int      `json:"write_copies" required:"false"` // 0: a majority of desired
	ContentSizeMax     int64    `json:"content_size_max" required:"false"`
	MoveBandwidth      int64    `json:"move_bandwidth" required:"false"` // bytes/s; 0: the cost of moves is ignored
	MoveHorizon        Duration `json:"move_horizon" required:"false"`
	LeaseTTL           Duration `json:"lease_ttl" required:"false"`
	HandoverTimeout    Duration `json:"handover_timeout" required:"false"`
	OwnerCooldown      Duration `json:"owner_cooldown" required:"false"`
	DeleteGrace        Duration `json:"delete_grace" required:"false"` // 0s: deletions are final

	// BalanceResources are the resources that balance levels: load, bytes, copies, named ones, or *
	// for all named ones.
	BalanceResources Names   `json:"balance_resources,omitempty" required:"false"`
	DiskFull         float64 `json:"disk_full,omitempty" required:"false"` // share of a node's capacity, 0.1..1
}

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
