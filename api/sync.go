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

	// These are ignored, so that an entry of owned can be sent back as it is.
	Key   NullString `json:"key,omitempty" required:"false"`
	Yield bool       `json:"yield,omitempty" required:"false"`
}

// SyncAnswer tells a worker what it owns, until ValidMS milliseconds after it asked.
type SyncAnswer struct {
	Session   uint64 `json:"session"`
	Revision  uint64 `json:"revision"` // of the last change to the list; the same on all servers
	ValidMS   int64  `json:"valid_ms"`
	OnSilence string `json:"on_silence"` // stop, continue
	// Owned is complete, or null if the request named exactly this revision.
	Owned   []Assigned `json:"owned" nullable:"true"`
	Servers []string   `json:"servers"` // URLs at which the servers say that they can be reached
}

// Assigned is a chain for which a worker may act alone.
type Assigned struct {
	Chain string     `json:"chain"`
	Key   NullString `json:"key"` // for which it was created on demand
	Token uint64     `json:"token"`
	Yield bool       `json:"yield"` // finish and release it
}
