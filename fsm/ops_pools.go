package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// The operations of this file are of [placement.PoolsLevel]; docs/internals/rules.md#workers has the
// rules. Those with items take at most [ItemsMax], and their result has a code for each. [ExpireLease]
// ends a session and frees its chains. [HandOver] asks a worker to yield, and [SetLoads] commits its
// loads.

// PutPool creates a pool with the chains of its slots, or changes its ChainsMax and its settings.
type PutPool struct {
	Pool       placement.PoolID  `cbor:"1,keyasint"`
	Slots      int               `cbor:"2,keyasint,omitempty"`
	OnDemand   bool              `cbor:"3,keyasint,omitempty"`
	OnSilence  placement.Silence `cbor:"4,keyasint"`
	ChainsMax  int               `cbor:"5,keyasint,omitempty"`
	CreateOnly bool              `cbor:"6,keyasint,omitempty"`
	// Settings is nil if they stay as they are; see [PutPool.WithSettings].
	Settings *poolSettingsRecord `cbor:"7,keyasint,omitempty"`
	// IfGeneration is the generation that the pool must have; 0 = any, or no pool. It needs level 13.
	IfGeneration placement.Generation `cbor:"8,keyasint,omitempty"`
}

// DeletePool deletes a pool and its chains, and stops its workers.
type DeletePool struct {
	Pool         placement.PoolID     `cbor:"1,keyasint"`
	IfGeneration placement.Generation `cbor:"2,keyasint,omitempty"` // as in [PutPool]
}

// JoinPool begins a session, unless the process has one. The result has its id as Incarnation.
type JoinPool struct {
	Pool    placement.PoolID      `cbor:"1,keyasint"`
	Process placement.ProcessHash `cbor:"2,keyasint"`
	Name    string                `cbor:"3,keyasint,omitempty"`
	Address string                `cbor:"4,keyasint,omitempty"`
	Zone    string                `cbor:"5,keyasint,omitempty"`
	Labels  []labelRecord         `cbor:"6,keyasint,omitempty"`

	// These need [placement.PoolSettingsLevel].
	Weight    int64  `cbor:"7,keyasint,omitempty"`
	ChainsMax int    `cbor:"8,keyasint,omitempty"`
	NotReady  string `cbor:"9,keyasint,omitempty"` // why; "" = it is ready
}

// StopWorker asks a worker for all its chains. Its session ends as soon as it owns none.
type StopWorker struct {
	Session placement.Incarnation `cbor:"1,keyasint"`
}

// GrantChains makes workers the owners of vacant chains.
type GrantChains struct {
	Items []Grant `cbor:"1,keyasint"`
}

// Grant gives one chain to a worker.
type Grant struct {
	Chain placement.ChainID     `cbor:"1,keyasint"`
	To    placement.Incarnation `cbor:"2,keyasint"`
}

// ReleaseChains gives back chains of one session. A chain of another one is refused.
type ReleaseChains struct {
	Session placement.Incarnation `cbor:"1,keyasint"`
	Items   []WorkerRelease       `cbor:"2,keyasint"`
}

// WorkerRelease gives back one chain. If the worker was not asked to, others are preferred for a while.
type WorkerRelease struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	Token placement.Token   `cbor:"2,keyasint"`
	Idle  bool              `cbor:"3,keyasint,omitempty"` // delete the chain if it was created on demand
	// To is the next owner, if it can be; 0 = none. Only the leader knows who has a lease, so
	// [placement.Owner.To] alone grants nothing.
	To placement.Incarnation `cbor:"4,keyasint,omitempty"`
}

// RevokeChains takes chains off the lists of workers that have not yielded in time.
type RevokeChains struct {
	Items []Ownership `cbor:"1,keyasint"`
}

// FreeChains frees chains that were revoked a lease ago.
type FreeChains struct {
	Items []Ownership `cbor:"1,keyasint"`
}

// Ownership names one ownership of a chain.
type Ownership struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	Token placement.Token   `cbor:"2,keyasint"`
}

// UseKeys creates the chains of keys and grants each to a worker, or does neither. A chain that exists
// stays as it is, and its item is accepted.
type UseKeys struct {
	Pool  placement.PoolID `cbor:"1,keyasint"`
	Items []Use            `cbor:"2,keyasint"`
}

// Use is the first use of a key.
type Use struct {
	Key string                `cbor:"1,keyasint"`
	To  placement.Incarnation `cbor:"2,keyasint"`
}

// SetBrake engages the brake of a pool. With For 0, it releases it.
type SetBrake struct {
	Pool      placement.PoolID `cbor:"1,keyasint"`
	For       time.Duration    `cbor:"2,keyasint,omitempty"`
	ChainsMax int              `cbor:"3,keyasint,omitempty"`
}

// ResumePools says that no lease from before the restore or recovery that began Lineage is left.
type ResumePools struct {
	Lineage string `cbor:"1,keyasint"`
}

func (*PutPool) kind() opKind       { return opPutPool }
func (*DeletePool) kind() opKind    { return opDeletePool }
func (*JoinPool) kind() opKind      { return opJoinPool }
func (*StopWorker) kind() opKind    { return opStopWorker }
func (*GrantChains) kind() opKind   { return opGrantChains }
func (*ReleaseChains) kind() opKind { return opReleaseChains }
func (*RevokeChains) kind() opKind  { return opRevokeChains }
func (*FreeChains) kind() opKind    { return opFreeChains }
func (*UseKeys) kind() opKind       { return opUseKeys }
func (*SetBrake) kind() opKind      { return opSetBrake }
func (*ResumePools) kind() opKind   { return opResumePools }

// WithLabels returns the operation with these labels.
func (b JoinPool) WithLabels(labels placement.Labels) *JoinPool {
	b.Labels = convert(labels, func(l placement.Label) labelRecord { return labelRecord(l) })
	return &b
}
