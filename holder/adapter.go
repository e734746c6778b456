package holder

import (
	"context"

	"github.com/holdfast-cluster/holdfast/placement"
)

// Adapter drives software that replicates itself, with one server for each copy of a database
// (docs/build/databases.md). The node decides everything; the adapter carries out one [Step] at a time,
// and says how far the copy is.
//
// Use it for local data that changes: a move waits until the new copy has every write, which it does not with
// [Own] and a [Runner]. Those suit services without local data, or with data that does not change. For shards
// in the files of a Go service, package shard has an Adapter.
//
// An adapter that reports free and used bytes in [Health] should also have the method
//
//	FreeBytes() (bytes uint64, known bool)
//
// It returns what a new copy could use on the volume, and is called once a second. Without it, a node whose copies
// have left a full volume learns of new space only by trying a copy.
type Adapter interface {
	// Held lists the copies that are on this machine. It is called at the start, until it succeeds.
	Held(ctx context.Context) ([]Replica, error)
	// Do carries out a step, and then reads the copy's state. It first creates the copy, or starts its
	// server sealed, if that is needed. Steps repeat, at least once a second, so most find nothing to
	// change. Calls for one copy are serial. Do returns soon after ctx ends, so long work, such as a full
	// sync, goes on in the background.
	Do(ctx context.Context, s Step) (CopyState, error)
}

// FeaturedAdapter is an [Adapter] that can carry out optional steps.
type FeaturedAdapter interface {
	Adapter
	// Features is called often, and must not block.
	Features() Features
}

// Features are the optional steps of an adapter. They let it keep data that no chain uses
// (docs/internals/rules.md#r10).
type Features struct {
	Stop     bool // steps with RoleStopped
	SetAside bool // steps with Aside; it needs Stop
}

// SetsAside reports whether steps may have Aside.
func (f Features) SetsAside() bool { return f.Stop && f.SetAside }

// Replica names the data of one chain.
type Replica struct {
	Chain placement.ChainID
	// ID is the same for all copies of the chain, and differs from that of every other chain, also of an
	// earlier one with the same name. It consists of letters, digits and "-". Store it with the copy.
	ID string
}

// Role is what a copy does.
type Role string

// Roles of a copy.
const (
	RoleSealed  Role = "sealed"  // it neither leads nor follows
	RoleReplica Role = "replica" // it follows the primary
	RolePrimary Role = "primary" // it leads
	RoleDropped Role = "dropped" // its server is stopped, and its data deleted
	RoleStopped Role = "stopped" // its server is stopped, and its data and position stay; see [Features]
)

// Step says what a copy must be doing.
type Step struct {
	Replica
	Role    Role
	Acks    int                // replicas that must have a write before a client is answered
	Labels  map[string]string  // of the chain
	Member  bool               // the copy is one of Members; only if not is an empty copy at position zero
	Members []placement.NodeID // the copies that count, with the primary
	Seal    placement.Token    // all tokens up to this one have ended

	// These are for RoleReplica and RolePrimary.
	Token   placement.Token     // of the primary
	Primary string              // its address
	From    *placement.Position // that it had when it was chosen; nil = none

	// These are for RolePrimary.

	// Promote is set in one step for each token: if the copy is at From, make it lead, with Token as its
	// first write. In all other steps, a copy that does not lead under Token stays sealed.
	Promote bool
	// Attach has the only replicas that may be connected, or count towards Acks.
	Attach    []placement.NodeID
	Successor placement.NodeID // to which the primary hands over; "" = none

	// Serve lets clients in. Without it, Do succeeds only once no client can write. If a server that let
	// them in does not answer, kill it.
	Serve bool

	// Aside is for RoleDropped; see [Features]. Instead of deleting the data, keep it as a stopped copy of
	// the chain with this ID. If that copy exists, the step is repeated: leave that copy as it is.
	Aside string
}

// CopyState is the state of a copy after a step.
type CopyState struct {
	Role    Role   // that it has now
	Address string // at which clients and other copies reach it
	// Position is nil if the copy has lost data, until it again has all that a primary had when it
	// attached the copy (docs/internals/rules.md#r6).
	Position *placement.Position
	// Confirmed has the offset that each connected replica has confirmed to this primary.
	Confirmed map[placement.NodeID]uint64

	// The other fields are optional.

	// Unproven is where the data of a copy without a Position ends, as far as the adapter can tell. It
	// proves nothing, and only ranks the copies for an operator's grant.
	Unproven *placement.Position
	// Busy says that a primary's server works, but not for the adapter, as during a slow command. The
	// state is the one that was read last. It is only for a step with Serve that changes nothing. A replica
	// may say the same while it follows the primary of the step. Any other step fails with it.
	Busy bool
	Health
}

// Health is what the software says about a copy, besides its position. All fields are optional. They
// count even if the step fails.
type Health struct {
	FreeBytes *uint64 // that the copy can still use on its volume
	SizeBytes *uint64 // that it takes there
	// Applied is the offset up to which a replica has replayed what it has received.
	Applied *uint64
	// Progress changes while a copy is being filled and advances, as the bytes of a base backup do.
	Progress uint64
	// Warning says what an operator must know, such as a setting that the adapter has undone.
	Warning string
}
