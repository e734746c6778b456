package simulator

import "github.com/holdfast-cluster/holdfast/placement"

// Result is what a run measured. Times are seconds of virtual time since the start
// of the scenario; one that does not exist is null.
type Result struct {
	Name             string  `json:"name"`
	Seed             uint64  `json:"seed"`
	Nodes            int     `json:"nodes"` // members at the end
	Chains           int     `json:"chains"`
	Copies           int     `json:"copies"` // desired
	SimulatedSeconds float64 `json:"simulated_seconds"`

	Quiet         bool     `json:"quiet"`          // no decision in the last three cooldowns, no open move, no event or repair left
	RestSeconds   *float64 `json:"rest_seconds"`   // from the last event to the last decision; null if not quiet
	Refilled      bool     `json:"refilled"`       // no chain lacks a copy at the end
	RefillSeconds *float64 `json:"refill_seconds"` // from the last event until that held for good

	Moves     Counts `json:"moves"`      // completed
	CalledOff Counts `json:"called_off"` // ended without a copy on their target
	Surplus   int    `json:"surplus_drops"`
	Bytes     int64  `json:"bytes_moved"`
	Refused   int    `json:"refused"` // decisions that the state machine refused
	Peak      Peak   `json:"peak"`
	HandOvers int    `json:"hand_overs"` // owners that were asked to give a chain back

	Sharing Sharing      `json:"sharing"`         // at the end
	Vacant  int          `json:"vacant"`          // chains that lack an owner at the end
	PerNode []NodeResult `json:"per_node"`        // the members at the end, in the order of their creation
	Notes   []string     `json:"notes,omitempty"` // conditions without an effect; how the start differs from the snapshot

	Loads *Comparison `json:"loads,omitempty"` // only if the scenario has a file of loads

	Events  []Mark   `json:"events"`
	Samples []Sample `json:"samples"`
}

// Sharing counts the chains with two or more live copies in one zone, and in one rack. A node
// that names none shares none.
type Sharing struct {
	Zone int `json:"zone"`
	Rack int `json:"rack"`
}

// NodeResult is a node at the end of a run. A capacity of 0 is unknown.
type NodeResult struct {
	ID          placement.NodeID      `json:"id"`
	Zone        string                `json:"zone"`
	Rack        string                `json:"rack"`
	State       placement.NodeState   `json:"state"`
	Eligibility placement.Eligibility `json:"eligibility"`

	Copies        int                `json:"copies"`           // ready ones, even if the node is down
	Groups        map[string]int     `json:"groups,omitempty"` // the same, by group of chains
	Owned         int                `json:"owned"`
	Bytes         int64              `json:"bytes"`
	CapacityBytes int64              `json:"capacity_bytes"`
	Load          float64            `json:"load"`          // the weights of its copies; measured loads are converted
	MeasuredLoad  float64            `json:"measured_load"` // of the measured ones, in the service's unit
	LoadCapacity  float64            `json:"load_capacity"`
	Uses          map[string]float64 `json:"uses,omitempty"`
	Resources     map[string]float64 `json:"resources,omitempty"`
}

// Counts is a number of moves, by cause.
type Counts struct {
	Balance    int `json:"balance"`
	Repair     int `json:"repair"`
	Drain      int `json:"drain"`
	Constraint int `json:"constraint"`
	Forced     int `json:"forced"`
	Total      int `json:"total"`
}

func (c *Counts) add(cause placement.Cause, n int) {
	c.Total += n
	switch cause {
	case placement.CauseBalance:
		c.Balance += n
	case placement.CauseRepair:
		c.Repair += n
	case placement.CauseDrain:
		c.Drain += n
	case placement.CauseConstraint:
		c.Constraint += n
	case placement.CauseForced:
		c.Forced += n
	default:
	}
}

// Peak is the worst of the run, between samples too.
type Peak struct {
	Open        int `json:"open_moves"`
	Under       int `json:"under"`
	Unavailable int `json:"unavailable"`
}

// Mark is an event of the scenario and its effect until the next one.
type Mark struct {
	Seconds       float64  `json:"seconds"`
	Name          string   `json:"name"`
	Moves         int      `json:"moves"`
	RefillSeconds *float64 `json:"refill_seconds"` // until no chain lacked a copy; null if one did at the end
}

// Sample is the cluster at one instant. Samples are taken at regular times, and before and
// after each event. Max, Min and StdDev describe the utilisation, weight per capacity, of the nodes
// that may be given copies, relative to its mean.
type Sample struct {
	Seconds     float64 `json:"seconds"`
	Nodes       int     `json:"nodes"` // that may be given copies
	Max         float64 `json:"max"`
	Min         float64 `json:"min"`
	StdDev      float64 `json:"stddev"`
	Open        Counts  `json:"open_moves"`
	Under       int     `json:"under"`       // chains with fewer live copies than desired
	Unavailable int     `json:"unavailable"` // chains without a live copy
}
