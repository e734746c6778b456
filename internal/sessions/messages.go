// Package sessions has what a server and the leader tell each other about workers
// (docs/internals/rules.md#w1). The messages travel as JSON.
//
// Released methods of package cluster name its types, so it keeps its path.
package sessions

import (
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Batch is one call of a server to the leader. Repeating it does no harm.
type Batch struct {
	Syncs []Sync `json:"syncs,omitempty"`
	Uses  []Use  `json:"uses,omitempty"`
	// Delay is how much longer than usual the server's last call has taken, until its state had the answer.
	Delay time.Duration `json:"delay,omitempty"`
	// Busy says that the server has little processor time to spare.
	Busy bool `json:"busy,omitempty"`
}

// Sync is one request of a worker. The server has checked its form.
type Sync struct {
	Pool     placement.PoolID      `json:"pool"`
	Process  placement.ProcessHash `json:"process"`
	Session  placement.Incarnation `json:"session,omitempty"` // 0 = it joins
	Revision placement.Revision    `json:"revision,omitempty"`
	Join     *Join                 `json:"join,omitempty"`
	Released []fsm.WorkerRelease   `json:"released,omitempty"` // without To
	Loads    []Load                `json:"loads,omitempty"`
	Stopping bool                  `json:"stopping,omitempty"`
	Polls    bool                  `json:"polls,omitempty"` // it waits for much less than [RenewEvery]

	// These need [placement.PoolSettingsLevel]. nil = as before.
	Weight    *int64  `json:"weight,omitempty"` // in millionths
	ChainsMax *int    `json:"chains_max,omitempty"`
	NotReady  *string `json:"not_ready,omitempty"` // why; "" = it is ready
	// Lapsed has the chains that it gives back because its lease was not renewed. Failure says why it
	// has failed at one of Released; "" = it does not say.
	Lapsed  []fsm.Ownership `json:"lapsed,omitempty"`
	Failure string          `json:"failure,omitempty"`

	// Worked has what the worker says of the tokens in Released: whether the service has worked. It needs
	// feature level 13.
	Worked map[placement.Token]bool `json:"worked,omitempty"`
}

// Join describes a new worker.
type Join struct {
	Name    string           `json:"name,omitempty"`
	Address string           `json:"address,omitempty"`
	Zone    string           `json:"zone,omitempty"`
	Labels  placement.Labels `json:"labels,omitempty"`
}

// Load is the measured load of a chain, in thousandths.
type Load struct {
	Chain placement.ChainID `json:"chain"`
	Value int64             `json:"value"`
}

// Use asks for the chain of a key, in a pool with chains on demand.
type Use struct {
	Pool placement.PoolID `json:"pool"`
	Key  string           `json:"key"`
}

// Answer is the word of a leader that has confirmed its term after it recorded the batch and committed
// its changes. A server may pass it on only with a state of Lineage, at Index or later.
type Answer struct {
	Lineage string        `json:"lineage"`
	Index   uint64        `json:"index"`
	TTL     time.Duration `json:"ttl"` // of the leases
	Syncs   []Verdict     `json:"syncs,omitempty"`
	Uses    []Verdict     `json:"uses,omitempty"`
	Backlog Backlog       `json:"backlog,omitzero"`
}

// Backlog says how well the servers keep up with the workers (docs/internals/rules.md#w20).
type Backlog struct {
	Late time.Duration `json:"late,omitempty"` // the mean lateness of renewals
	Full bool          `json:"full,omitempty"` // no more workers may join for now
}

// Verdict answers one item of a batch. The zero value accepts it, and renews the lease of a session.
type Verdict struct {
	Code    placement.Code        `json:"code,omitempty"`
	Detail  string                `json:"detail,omitempty"`
	Session placement.Incarnation `json:"session,omitempty"` // of a join
	// Unrenewed says that the worker gets its list, but no time: it keeps naming an outdated revision.
	Unrenewed bool `json:"unrenewed,omitempty"`
	// Blameless says that bad keys explain all chains on demand that have not started on the worker.
	Blameless bool `json:"blameless,omitempty"`
}

// CannotStart refuses the use of a key whose chain has just been deleted, because it never worked.
const CannotStart placement.Code = "cannot-start"

// RenewEvery returns the longest wait of a request. It follows lease_ttl even while the lease is longer, or the
// servers would admit workers that they cannot carry afterwards.
func RenewEvery(v *fsm.View) time.Duration { return v.Config.LeaseTTL / 5 }

// ValidFor returns how long a worker may act after it asked. Its clock may be slow, it may look at
// that only every 100 ms, and it needs a moment to stop (docs/internals/rules.md#o3).
func ValidFor(ttl time.Duration) time.Duration { return ttl*9/10 - 200*time.Millisecond }
