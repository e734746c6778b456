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

	Quiet         bool     `json:"quiet"`          // no decision in the last three cooldowns, no open move, no event left
	RestSeconds   *float64 `json:"rest_seconds"`   // from the last event to the last decision; null if not quiet
	Refilled      bool     `json:"refilled"`       // no chain lacks a copy at the end
	RefillSeconds *float64 `json:"refill_seconds"` // from the last event until that held for good

	Moves     Counts `json:"moves"`      // completed
	CalledOff Counts `json:"called_off"` // ended without a copy on their target
	Surplus   int    `json:"surplus_drops"`
	Bytes     int64  `json:"bytes_moved"`
	Refused   int    `json:"refused"` // decisions that the state machine refused
	Peak      Peak   `json:"peak"`

	Events  []Mark   `json:"events"`
	Samples []Sample `json:"samples"`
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

// Sample is the cluster at one instant. Max, Min and StdDev describe the
// utilisation, weight per capacity, of the nodes that may be given copies, relative
// to its mean.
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
