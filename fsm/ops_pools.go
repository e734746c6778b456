package fsm

import (
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// This file has the operations on pools and workers, which need [placement.PoolsLevel]
// (docs/internals/rules.md#workers). An operation with Items takes at most [ItemsMax], and its result has a
// code for each item. Three operations from other files also apply to workers: [ExpireLease] ends a session
// and frees its chains, [HandOver] asks a worker to give a chain back, and [SetLoads] commits measured
// loads.

// PutPool creates a pool and one chain for each of its slots, or changes the pool's ChainsMax and settings.
type PutPool struct {
	Pool       placement.PoolID  `cbor:"1,keyasint"`
	Slots      int               `cbor:"2,keyasint,omitempty"`
	OnDemand   bool              `cbor:"3,keyasint,omitempty"`
	OnSilence  placement.Silence `cbor:"4,keyasint"`
	ChainsMax  int               `cbor:"5,keyasint,omitempty"`
	CreateOnly bool              `cbor:"6,keyasint,omitempty"`
	// Settings is nil to leave the pool's settings unchanged; see [PutPool.WithSettings].
	Settings *poolSettingsRecord `cbor:"7,keyasint,omitempty"`
	// IfGeneration is the generation that the pool must have; 0 = any, or no pool. It needs feature level 13.
	IfGeneration placement.Generation `cbor:"8,keyasint,omitempty"`
}

// DeletePool deletes a pool and its chains, and stops its workers.
type DeletePool struct {
	Pool         placement.PoolID     `cbor:"1,keyasint"`
	IfGeneration placement.Generation `cbor:"2,keyasint,omitempty"` // as in [PutPool]
}

// JoinPool begins a session for a worker process, unless the process has one. Result.Incarnation is the
// session's id.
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
	NotReady  string `cbor:"9,keyasint,omitempty"` // why the worker is not ready; "" = ready
}

// StopWorker asks a worker to give back all its chains. The session ends as soon as the worker owns none.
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

// ReleaseChains gives back chains that a worker's session owns. An item that the session does not own is
// refused.
type ReleaseChains struct {
	Session placement.Incarnation `cbor:"1,keyasint"`
	Items   []WorkerRelease       `cbor:"2,keyasint"`
}

// WorkerRelease gives back one chain. If the worker was not asked to, the chain prefers other workers for a
// while.
type WorkerRelease struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	Token placement.Token   `cbor:"2,keyasint"`
	Idle  bool              `cbor:"3,keyasint,omitempty"` // delete the chain if it was created on demand
	// To is the session that gets the chain next, if it is eligible; 0 = none. The state machine cannot simply
	// use [placement.Owner.To], because only the leader knows which workers have a valid lease.
	To placement.Incarnation `cbor:"4,keyasint,omitempty"`
}

// RevokeChains withdraws chains from workers that have not given them back in time. The chains get no new
// owner until the worker releases them, its session ends, or [FreeChains] follows.
type RevokeChains struct {
	Items []Ownership `cbor:"1,keyasint"`
}

// FreeChains makes revoked chains vacant. The leader proposes it one lease duration after [RevokeChains].
type FreeChains struct {
	Items []Ownership `cbor:"1,keyasint"`
}

// Ownership identifies one grant of a chain by its fencing token.
type Ownership struct {
	Chain placement.ChainID `cbor:"1,keyasint"`
	Token placement.Token   `cbor:"2,keyasint"`
}

// UseKeys creates a chain for each new key of an on-demand pool, and grants the chain to a worker. If that
// worker cannot own the chain, the chain is not created. An item whose chain exists is accepted, and
// changes nothing.
type UseKeys struct {
	Pool  placement.PoolID `cbor:"1,keyasint"`
	Items []Use            `cbor:"2,keyasint"`
}

// Use is an item of [UseKeys]: a key, and the session that should own the key's new chain.
type Use struct {
	Key string                `cbor:"1,keyasint"`
	To  placement.Incarnation `cbor:"2,keyasint"`
}

// SetBrake limits how many chains the remaining workers of a pool get after many workers have fallen
// silent; see [placement.Brake]. If For is 0, it lifts the limit.
type SetBrake struct {
	Pool      placement.PoolID `cbor:"1,keyasint"`
	For       time.Duration    `cbor:"2,keyasint,omitempty"`
	ChainsMax int              `cbor:"3,keyasint,omitempty"`
}

// ResumePools lets pools grant chains again after the restore or recovery that began Lineage. The leader
// proposes it once all earlier leases have expired.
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
