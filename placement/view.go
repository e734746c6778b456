package placement

import (
	"cmp"
	"slices"
	"time"
)

// Table is an immutable map that is sorted by key.
type Table[K cmp.Ordered, V any] interface {
	Get(key K) (V, bool)
	Len() int
	// Ascend calls visit for each key ≥ pivot in order, until visit returns false.
	Ascend(pivot K, visit func(K, V) bool)
}

// Freeze stops new moves, except forced ones.
type Freeze struct {
	Reason string
	Actor  string
	Since  Time
	Until  Time // Never = until thawed
}

// Heartbeat holds the Raft heartbeat timeout that all voters use (docs/internals/rules.md#s17).
type Heartbeat struct {
	Timeout time.Duration // a voter that hears nothing for this long starts an election; 0 = never set
	Reason  string        // why Timeout is not shorter
	Since   Time
}

// RepairPause stops repairs because many nodes vanished at once (docs/internals/rules.md#s12).
type RepairPause struct {
	Since Time
	Until Time
	Nodes []NodeID // nodes whose loss caused the pause, which ends when half of them are back
}

// ChainSet is an immutable set of chains in id order.
type ChainSet = Table[ChainID, struct{}]

// View is the replicated state at one revision, without the parts that placement does not
// need. It is immutable, and getting one is cheap.
type View struct {
	ClusterID    string
	ClusterName  string
	Lineage      string
	FeatureLevel int
	Revision     Revision
	Index        uint64 // last applied raft index
	Term         uint64 // the term of that entry
	Now          Time   // cluster time of the last entry

	Config           Config
	ConfigGeneration Generation // also changes with freeze, thaw and LeasesStretched
	Heartbeat        Heartbeat
	Freeze           *Freeze
	RepairPause      *RepairPause
	RestoreGuard     []NodeID // after a restore, the nodes that have yet to send an inventory; nil = no guard
	Forced           []Forced // in queue order
	OpenMoves        OpenMoves
	Assigned         uint64 // how many missing copies have been assigned at feature level 13 or higher

	Chains Table[ChainID, *Chain]
	Nodes  Table[NodeID, *Node]
	Usages Table[NodeID, Usage]
	Held   Table[NodeID, ChainSet] // chains with a holder on each node

	// Owners has a record for each chain that needs an owner or has one. OwnedBy indexes these chains by
	// owning node ("" for vacant chains). Leases has the processes that own a chain. All three are nil if
	// there are no such chains.
	Owners   Table[ChainID, *Owner]
	OwnedBy  Table[NodeID, ChainSet]
	Leases   Table[Incarnation, Lease]
	LeaseMax time.Duration // upper bound on the length of running leases; exceeds LeaseTTL after that was lowered
	// LeasesStretched says that the servers are overloaded, so [View.LeaseTTL] is longer than configured.
	LeasesStretched bool

	// Pools, Members and Workers are nil if there is no pool. Owners, OwnedBy and Leases also cover workers and
	// the chains of pools.
	Pools   Table[PoolID, *Pool]
	Members Table[PoolID, PoolMembers]
	Workers Table[Incarnation, *Worker]
	// PoolsHeld blocks all grants in pools after a restore or a recovery. Those end all worker sessions, but
	// the workers may keep acting until their leases expire (docs/internals/rules.md#w6).
	PoolsHeld bool
	// FormerPoolChains lists the chains that have left their pool during or since the restore that set
	// PoolsHeld. A worker may still act for them, so no node may own them while PoolsHeld is set. nil = none.
	FormerPoolChains ChainSet

	// PoolOwners and NodeProcesses let code that concerns only nodes skip workers and their chains. Read them
	// through [View.NodesOwn] and [View.EachNodeLease].
	PoolOwners    int                          // how many entries of Owners belong to pools
	NodeProcesses Table[Incarnation, struct{}] // the keys of Leases that belong to nodes; nil = all keys

	Loads Loads // measured loads
	// Averages has the moving averages of Loads.Chains, by which copies are placed; see [Config.LoadHalfLife].
	Averages Loads

	Scores []*ScoreTable // the pushed scores, sorted by source; expired tables stay until they are cleared

	// OwnerScore returns a user's score for a node as the owner of a chain (docs/internals/rules.md#o14). It is
	// not replicated: code that chooses owners sets it in its own copy of the view. The score is [NoScore] if the
	// scorer has no opinion, and known is false if the scorer has not been asked yet. nil = there are no such
	// scores.
	OwnerScore func(*Chain, *Node) (score Score, known bool)

	Uses Table[NodeID, Resources] // totals of Spec.Uses over each node's holders; nil = none
}

// Node returns the node, or nil if it is not a member.
func (v *View) Node(id NodeID) *Node {
	n, _ := v.Nodes.Get(id)
	return n
}

// Chain returns the chain, or nil if it does not exist.
func (v *View) Chain(id ChainID) *Chain {
	c, _ := v.Chains.Get(id)
	return c
}

// Usage returns the totals of a node's copies and moves.
func (v *View) Usage(id NodeID) Usage {
	u, _ := v.Usages.Get(id)
	return u
}

// ChainsOn calls visit for each chain with a holder on node, in id order, until visit
// returns false.
func (v *View) ChainsOn(node NodeID, visit func(*Chain, *Holder) bool) {
	held, ok := v.Held.Get(node)
	if !ok {
		return
	}
	held.Ascend("", func(id ChainID, _ struct{}) bool {
		c := v.Chain(id)
		return visit(c, c.Holder(node))
	})
}

// Holds reports whether chain has a holder on node.
func (v *View) Holds(node NodeID, chain ChainID) bool {
	held, ok := v.Held.Get(node)
	if ok {
		_, ok = held.Get(chain)
	}
	return ok
}

// sortedTable is a Table over a sorted slice.
type sortedTable[K cmp.Ordered, V any] struct {
	keys   []K
	values []V
}

// TableOf returns an immutable table with the contents of m.
func TableOf[K cmp.Ordered, V any](m map[K]V) Table[K, V] {
	t := &sortedTable[K, V]{keys: sortedKeys(m)}
	for _, k := range t.keys {
		t.values = append(t.values, m[k])
	}
	return t
}

func (t *sortedTable[K, V]) Get(key K) (V, bool) {
	i, ok := slices.BinarySearch(t.keys, key)
	if !ok {
		var none V
		return none, false
	}
	return t.values[i], true
}

func (t *sortedTable[K, V]) Len() int { return len(t.keys) }

func (t *sortedTable[K, V]) Ascend(pivot K, visit func(K, V) bool) {
	i, _ := slices.BinarySearch(t.keys, pivot)
	for ; i < len(t.keys); i++ {
		if !visit(t.keys[i], t.values[i]) {
			return
		}
	}
}
