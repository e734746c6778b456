package api

import "time"

// Defaults and limits of a forecast.
const (
	PlanBandwidthDefault = 100 << 20        // bytes per second, unless move_bandwidth is set
	PlanWaitDefault      = 30 * time.Second // how long it may be computed, unless ?wait= is given
	PlanNodesMax         = 1000             // added nodes, drains and weights, each
)

// PlanChange is a change to the cluster. Its parts happen together. Only Drain, Weight and Set can
// be applied.
type PlanChange struct {
	Drain    []string           `json:"drain,omitempty"`     // nodes
	Lose     []string           `json:"lose,omitempty"`      // nodes that fail and stay away
	LoseZone []string           `json:"lose_zone,omitempty"` // zones whose nodes and workers do
	LoseRack []string           `json:"lose_rack,omitempty"` // RACK, or ZONE/RACK if several zones have it
	Add      []PlanAdd          `json:"add,omitempty"`
	Weight   map[string]float64 `json:"weight,omitempty"` // by node, 0 to 1
	Set      map[string]any     `json:"set,omitempty"`    // as in PATCH /v1/config

	// LoseWorker has workers that fail and are not replaced: POOL:SESSION, or POOL/NAME for all with a name.
	LoseWorker []string `json:"lose_worker,omitempty"`
	// DrainWorker has workers that are drained, in the same form.
	DrainWorker []string `json:"drain_worker,omitempty"`
	// SetPool changes some settings of pools, by pool. Null is the default of a setting.
	SetPool map[string]map[string]any `json:"set_pool,omitempty"`

	// Scores replaces the pushed scores of some sources, by source. In a forecast, no table expires.
	Scores map[string][]ScoreRow `json:"scores,omitempty"`
}

// PlanAdd is a number of empty nodes that join. They have the zone, rack, labels, capabilities,
// capacities and resources of a member.
type PlanAdd struct {
	Count int    `json:"count"`
	Like  string `json:"like"`
}

// PlanRequest is the body of POST /v1/plan. Without a change, it asks what the scheduler would do now.
type PlanRequest struct {
	PlanChange
	// Bandwidth is how many bytes per second a node is assumed to receive, and to send. 0 means
	// move_bandwidth or, if that is not set, [PlanBandwidthDefault].
	Bandwidth int64 `json:"bandwidth,omitempty"`
}

// ApplyPlanRequest is the body of POST /v1/plan/apply: a change, and the id of its forecast.
type ApplyPlanRequest struct {
	PlanChange
	ID     string     `json:"id"`
	Reason NullString `json:"reason,omitempty" required:"false"`
}

// Plan is the answer to POST /v1/plan: what the cluster would do after a change, until it is at rest.
type Plan struct {
	ID       NullString `json:"id"`       // for POST /v1/plan/apply; null: the change is empty or cannot be applied
	Revision uint64     `json:"revision"` // of the state that was copied
	// Stopped names the limit that ended the forecast before the cluster was at rest: time, moves or
	// horizon. All other fields then describe the state at that point. null: it is at rest.
	Stopped NullString `json:"stopped"`

	Moves        int         `json:"moves"`
	Bytes        int64       `json:"bytes"` // to be copied
	Time         Seconds     `json:"time"`  // until the last change
	Causes       []PlanCause `json:"causes"`
	OpenMoves    int         `json:"open_moves"`    // they end first, and are not among the moves
	OwnerChanges int         `json:"owner_changes"` // chains that an owner hands over or loses

	Bandwidth     int64    `json:"bandwidth"`      // assumed, in bytes per second and node
	BandwidthFrom string   `json:"bandwidth_from"` // request, move_bandwidth or default
	Frozen        bool     `json:"frozen"`         // the forecast begins when the freeze ends
	RestoreGuard  bool     `json:"restore_guard"`  // likewise
	RepairPause   *Seconds `json:"repair_pause"`   // until most repairs may begin; null: no pause
	NoQuorum      bool     `json:"no_quorum"`      // too few voters are left, so nothing moves
	Away          []string `json:"away"`           // nodes that are out of reach now, and assumed to stay so
	Returning     []string `json:"returning"`      // nodes that are away for maintenance, and assumed to return now

	// Service says what would still work. Servers up to 0.2.0 leave it out.
	Service *PlanService `json:"service,omitempty" required:"false"`

	Nodes       []PlanNode  `json:"nodes"`
	Unavailable PlanChains  `json:"unavailable"` // without a live copy
	Short       PlanChains  `json:"short"`       // with too few; at rest, the others cannot be placed
	Misplaced   PlanChains  `json:"misplaced"`   // with a copy on a node that does not satisfy them
	Exposed     PlanChains  `json:"exposed"`     // with all copies in one zone or rack
	Crowded     PlanChains  `json:"crowded"`     // with too many in one
	Drains      []PlanDrain `json:"drains"`      // that have not emptied their node

	// Pools has those whose chains move, wait, or end without a fit owner. It is empty without a quorum.
	Pools []PlanPool `json:"pools,omitempty" required:"false"`

	// Warnings names the rows of [PlanChange.Scores] that have no effect, and says if the scorer does not work.
	// It also names the chains whose primary has something that is not replicated, and the old copies with
	// unsaved writes that new ones would replace.
	Warnings []string `json:"warnings,omitempty" required:"false"`
}

// PlanPool is what a plan does to the chains of a pool. They are not among its moves and owner changes.
type PlanPool struct {
	ID      string     `json:"id"`
	Workers int        `json:"workers"` // at the end
	Chains  int        `json:"chains"`
	Moved   int        `json:"moved"`  // chains that end with another worker than they have now
	Braked  int        `json:"braked"` // chains that have no working owner until the brake ends
	Vacant  PlanChains `json:"vacant"` // without an owner
	// Stuck counts the chains that end with a worker that drains, does not satisfy them, or has too many.
	Stuck      int         `json:"stuck"`
	FirstStuck []PlanChain `json:"first_stuck"` // the first 100
}

// PlanCause is the moves of a plan that have one cause.
type PlanCause struct {
	Cause string         `json:"cause"` // forced, repair, drain, constraint, excess, balance
	Moves int            `json:"moves"`
	Bytes int64          `json:"bytes"`
	Done  Seconds        `json:"done"`  // until the last has ended
	First []ForecastMove `json:"first"` // the first 1,000
}

// PlanNode is a node now, and at the end of a plan.
type PlanNode struct {
	ID            string             `json:"id"`
	Zone          NullString         `json:"zone"`
	Rack          NullString         `json:"rack"`
	CapacityBytes int64              `json:"capacity_bytes"` // 0: unknown
	Resources     map[string]float64 `json:"resources,omitempty"`
	Before        *PlanUsage         `json:"before"` // null: the plan adds the node
	After         PlanUsage          `json:"after"`
}

// PlanUsage is what a node has. One that is out of reach has nothing, unless it is in maintenance.
type PlanUsage struct {
	State       string             `json:"state"`
	Eligibility string             `json:"eligibility"`
	Weight      float64            `json:"weight"`
	Copies      int                `json:"copies"` // that are ready
	Bytes       int64              `json:"bytes"`
	Fill        *float64           `json:"fill"` // bytes per capacity; null: unknown
	Load        float64            `json:"load"` // the weights of its copies, or their measured load as a weight
	Uses        map[string]float64 `json:"uses,omitempty"`
	Owned       int                `json:"owned"`
}

// PlanChains counts the chains that have one kind of problem, now and at the end of a plan.
type PlanChains struct {
	Before int         `json:"before"`
	After  int         `json:"after"`
	First  []PlanChain `json:"first"` // the first 100 at the end
}

// PlanChain is a chain with a problem.
type PlanChain struct {
	Chain     string     `json:"chain"`
	Why       string     `json:"why"`
	Obstacles []Obstacle `json:"obstacles,omitempty"` // why nodes cannot take a missing copy
}

// PlanDrain is a drain that has not emptied its node.
type PlanDrain struct {
	Node  string      `json:"node"`
	Left  int         `json:"left"`  // copies
	Stuck []StuckCopy `json:"stuck"` // the first 100, for the first 10 drains
}
