package sessions

// Status is what only the leader knows about the workers of all pools.
type Status struct {
	RenewalsPerSecond float64 `json:"renewals_per_second"` // over the last ten seconds
	Sessions          int     `json:"sessions"`
	Ready             int     `json:"ready"` // those that have renewed within half a lease, and do not stop
}
