package sessions

import "time"

// Status is what only the leader knows about the workers of all pools.
type Status struct {
	RenewalsPerSecond float64 `json:"renewals_per_second"` // over the last ten seconds
	Sessions          int     `json:"sessions"`
	Ready             int     `json:"ready"` // those that have renewed within half a lease, and do not stop
	// Late is how late renewals have been, if that has lately kept workers out. Else it is 0.
	Late time.Duration `json:"late,omitempty"`
}
