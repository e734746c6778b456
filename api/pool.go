package api

// Values of OnSilence.
const (
	OnSilenceStop     = "stop"
	OnSilenceContinue = "continue"
)

// PoolPut is the body of PUT /v1/pools/{pool}. Only ChainsMax and Settings can change later.
type PoolPut struct {
	Slots     *int       `json:"slots" required:"false" minimum:"1" maximum:"250000"` // keys are divided among this many chains
	OnDemand  bool       `json:"on_demand" required:"false"`                          // each key gets a chain at its first use
	OnSilence NullString `json:"on_silence" required:"false"`                         // stop (default), continue: what workers do when no server answers
	ChainsMax *int       `json:"chains_max" required:"false" minimum:"1"`             // null: no limit
	Reason    NullString `json:"reason" required:"false"`

	// Settings replaces all of them. If it is null, they stay as they are.
	Settings *PoolSettings `json:"settings,omitempty" required:"false"`
}

// Values of PoolSettings.Placement.
const (
	PlacementEven   = "even"
	PlacementScorer = "scorer"
)

// PoolSettings are the settings of a pool that can change while it runs. Null is the default.
type PoolSettings struct {
	// WorkerChainsMax limits each worker that names no maximum of its own.
	WorkerChainsMax *int `json:"worker_chains_max" required:"false" minimum:"1"`
	// WorkersMin is for how many workers the first grants wait.
	WorkersMin *int `json:"workers_min" required:"false" minimum:"1"`

	// These are the defaults of its chains. A chain that has the old default follows a change.
	Weight  *float64 `json:"weight" required:"false"`
	Require []string `json:"require" required:"false" nullable:"true"`
	Prefer  []string `json:"prefer" required:"false" nullable:"true"`

	Placement       NullString `json:"placement" required:"false"`        // even (default), scorer
	Cooldown        *Duration  `json:"cooldown" required:"false"`         // null: that of the cluster
	HandoverTimeout *Duration  `json:"handover_timeout" required:"false"` // null: that of the cluster
	// Quarantine says whether a chain whose owners keep crashing is held back. Default true.
	Quarantine *bool `json:"quarantine" required:"false"`
}

// Pool is one service: its workers and its chains.
type Pool struct {
	ID        string `json:"id"`
	Slots     *int   `json:"slots"`
	OnDemand  bool   `json:"on_demand"`
	OnSilence string `json:"on_silence"` // stop, continue
	ChainsMax *int   `json:"chains_max"`
	Deleted   bool   `json:"deleted"` // its name is taken until its last chain is freed

	Workers int    `json:"workers"`
	Chains  int    `json:"chains"`
	Vacant  int    `json:"vacant"` // chains without an owner
	Brake   *Brake `json:"brake"`  // null: it is not engaged

	// Settings is left out if all are the defaults.
	Settings *PoolSettings `json:"settings,omitempty" required:"false"`

	// Stale is set if no leader confirms these numbers: to unconfirmed, expired or continuing.
	Stale string `json:"stale,omitempty" required:"false"`
}

// Brake limits what the workers of a pool get, because many others have fallen silent.
type Brake struct {
	ChainsMax int      `json:"chains_max"` // for each worker
	Left      Duration `json:"left"`
}

// PoolCounts adds up all pools.
type PoolCounts struct {
	Total   int `json:"total"`
	Workers int `json:"workers"`
	Chains  int `json:"chains"`
	Vacant  int `json:"vacant"` // chains without an owner
	// Held says that no chain is granted yet, because leases from before a restore may still run.
	Held bool   `json:"held"`
	List []Pool `json:"list"` // the first 100 by name
}

// PoolList is a page of pools.
type PoolList struct {
	Pools []Pool     `json:"pools"`
	Next  NullString `json:"next"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// Worker is the session of a process that owns chains of a pool.
type Worker struct {
	Session  uint64            `json:"session"`
	Node     string            `json:"node"` // POOL:SESSION, its name as an owner
	Name     NullString        `json:"name"`
	Address  NullString        `json:"address"`
	Zone     NullString        `json:"zone"`
	Labels   map[string]string `json:"labels"`
	Since    ClusterTime       `json:"since"`
	Stopping bool              `json:"stopping"`
	Chains   int               `json:"chains"`
	Load     *float64          `json:"load"` // of its measured chains; null: none is measured

	Weight      float64     `json:"weight"`      // its share, relative to the others
	ChainsMax   *int        `json:"chains_max"`  // its own, or that of its pool; null: no limit
	Eligibility string      `json:"eligibility"` // eligible, cordoned, draining
	Conditions  []Condition `json:"conditions"`  // of the kinds failing, not-ready and unreachable
	// ProbationUntil is set while it gets little, because earlier workers with its name have crashed.
	ProbationUntil ClusterTime `json:"probation_until"`
	// DrainBlocked says why a chain of a draining worker cannot leave.
	DrainBlocked string `json:"drain_blocked,omitempty" required:"false"`

	// RenewedAgo is the time since it last renewed its lease. Only a list from the leader has it.
	RenewedAgo *Seconds `json:"renewed_ago,omitempty" required:"false"`
	// Silent says that RenewedAgo is more than half a lease.
	Silent bool `json:"silent,omitempty" required:"false"`
}

// Kinds of the conditions of a worker.
const (
	WorkerFailing     = "failing"     // it keeps giving up chains that others can run
	WorkerNotReady    = "not-ready"   // it says so, and gets no chains
	WorkerUnreachable = "unreachable" // a caller cannot connect to its address
)

// Hold is the eligibility of all workers with one name, also of those that join later.
type Hold struct {
	Name        string `json:"name"`
	Eligibility string `json:"eligibility"` // cordoned, draining
}

// WorkerAct is the body of a request that cordons, drains or uncordons workers.
type WorkerAct struct {
	// Absent accepts a name that the pool does not know.
	Absent bool       `json:"absent" required:"false"`
	Reason NullString `json:"reason" required:"false"`
}

// Unreachable is a caller's report that it keeps failing to connect to a worker.
type Unreachable struct {
	Error string `json:"error"` // such as: connection refused
}

// WorkerList is a page of workers, oldest first.
type WorkerList struct {
	Workers []Worker   `json:"workers"`
	Next    NullString `json:"next"`
	// Holds are the names that are cordoned or draining, sorted. Only the first page has them.
	Holds []Hold `json:"holds,omitempty" required:"false"`
	// Quarantined has the chains that are blamed for crashes. Only the first page has them.
	Quarantined []QuarantinedChain `json:"quarantined,omitempty" required:"false"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// QuarantinedChain is a chain whose owners keep crashing. It waits, or has an owner on trial.
type QuarantinedChain struct {
	Chain string `json:"chain"`
	Why   string `json:"why"`
}

// Lookup is the chain of a key.
type Lookup struct {
	Chain string       `json:"chain"`
	Owner *LookupOwner `json:"owner"` // null: it has none, or has not been created yet
}

// LookupOwner is the worker that owns a chain.
type LookupOwner struct {
	Node    string `json:"node"`
	Address string `json:"address"` // "": the worker has named none
	Token   uint64 `json:"token"`
}
