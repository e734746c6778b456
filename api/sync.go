package api

// SyncRequest is the body of POST /v1/pools/{pool}/sync, a worker's one request. Without a session it
// joins. With one, it renews the lease, commits the releases, and waits for a change.
type SyncRequest struct {
	// Process is a random UUID, and the secret of the session. Each session needs a new one.
	Process  string  `json:"process"`
	Session  *uint64 `json:"session" required:"false"`
	Revision uint64  `json:"revision" required:"false"` // of the last answer
	// WaitMS is how long to wait for another revision; the server waits at most a fifth of the lease.
	WaitMS int64 `json:"wait_ms" required:"false" minimum:"0"`

	// These describe the worker. Only a join reads them.
	Name    string            `json:"name,omitempty" required:"false"`
	Address string            `json:"address,omitempty" required:"false"` // host:port at which callers reach it
	Zone    string            `json:"zone,omitempty" required:"false"`
	Labels  map[string]string `json:"labels,omitempty" required:"false"`

	// These may be sent, in any request, once an answer offers [OfferHealth]. One that is left out stays
	// as it is.
	Weight      *float64 `json:"weight,omitempty" required:"false"`                 // its relative share; default 1
	ChainsMax   *int     `json:"chains_max,omitempty" required:"false" minimum:"0"` // 0: that of its pool
	Ready       *bool    `json:"ready,omitempty" required:"false"`                  // false: it gets no further chains
	NotReadyWhy string   `json:"not_ready_why,omitempty" required:"false"`          // for operators, with ready false

	// Released lists what the worker has stopped or will not start. Repeat it until it is answered.
	Released []Released  `json:"released,omitempty" required:"false"`
	Load     []ChainLoad `json:"load,omitempty" required:"false"`
	// Stopping is final: everything must yield, and then the session ends.
	Stopping bool `json:"stopping,omitempty" required:"false"`
}

// Released is an ownership that a worker gives back.
type Released struct {
	Chain string `json:"chain"`
	Token uint64 `json:"token"`
	Idle  bool   `json:"idle,omitempty" required:"false"` // delete the chain if it was created on demand

	// Reason says why the worker gives back a chain that it was not asked for: failed or lease. Error is
	// the failure, for operators. Both may be sent once an answer offers [OfferHealth].
	Reason string `json:"reason,omitempty" required:"false"`
	Error  string `json:"error,omitempty" required:"false"`
	// Worked says whether the service of a chain on demand has worked at any time under this token. Without
	// it, a chain that fails within 10 s has not. It may be sent once an answer offers [OfferWorked].
	Worked *bool `json:"worked,omitempty" required:"false"`

	// These are ignored, so that an entry of owned can be sent back as it is.
	Key   NullString `json:"key,omitempty" required:"false"`
	Yield bool       `json:"yield,omitempty" required:"false"`
}

// Values of Released.Reason.
const (
	ReleasedFailed = "failed" // the service has failed at the chain
	ReleasedLease  = "lease"  // no server renewed the lease in time; the worker wants the chain again
)

// OfferHealth says that the servers accept a worker's weight, chains_max and readiness, and the reasons of
// releases. It holds for the rest of the session.
const OfferHealth = "health"

// OfferWorked says that the servers accept Released.Worked. It holds for the rest of the session.
const OfferWorked = "worked"

// Values of SyncAnswer.Fault. They are meant for the readiness probe of a worker, so that bad keys do not make
// it unready.
const (
	FaultKeys   = "keys"   // nothing speaks against the worker
	FaultWorker = "worker" // it keeps failing at chains that work elsewhere
)

// SyncAnswer tells a worker what it owns, until ValidMS milliseconds after it asked.
type SyncAnswer struct {
	Session   uint64 `json:"session"`
	Revision  uint64 `json:"revision"` // of the last change to the list; the same on all servers
	ValidMS   int64  `json:"valid_ms"`
	OnSilence string `json:"on_silence"` // stop, continue
	// Owned is complete, or null if the request named exactly this revision.
	Owned   []Assigned `json:"owned" nullable:"true"`
	Servers []string   `json:"servers"` // URLs at which the servers say that they can be reached

	// Offers names the optional parts of a request that the servers accept. Older ones leave it out.
	Offers []string `json:"offers,omitempty" required:"false"`
	// HandoverMS is how long the worker may take to give a chain back. PoolHandover says that its pool sets
	// this time, and not the cluster. Older servers leave both out.
	HandoverMS   int64 `json:"handover_ms,omitempty" required:"false"`
	PoolHandover bool  `json:"pool_handover,omitempty" required:"false"`
	// Fault says whose fault it is if chains on demand do not start on this worker: keys or worker. It is
	// left out if the leader cannot tell.
	Fault string `json:"fault,omitempty" required:"false"`
}

// Assigned is a chain for which a worker may act alone.
type Assigned struct {
	Chain string     `json:"chain"`
	Key   NullString `json:"key"` // for which it was created on demand
	Token uint64     `json:"token"`
	Yield bool       `json:"yield"` // finish and release it
}
