package placement

// Role says whether a node is a raft server.
type Role string

// Roles. RoleClient is reserved and refused.
const (
	RoleServer Role = "server"
	RoleClient Role = "client"
)

// NodeState is the liveness of a node that the cluster has agreed on.
type NodeState string

// States of a node. Suspect: a probe failed. Sick: it gossips but cannot work
// (docs/internals/rules.md#s18). Dead: neither gossip nor probes reach it. Left: it left for good.
const (
	NodeAlive   NodeState = "alive"
	NodeSuspect NodeState = "suspect"
	NodeSick    NodeState = "sick"
	NodeDead    NodeState = "dead"
	NodeLeft    NodeState = "left"
)

// Eligibility says whether a node may get copies.
type Eligibility string

// Eligibilities. Only eligible nodes get copies. Copies on a cordoned node stay; those on a
// draining one are moved away. From feature level 3 on, maintenance is an [Absence] instead;
// before, it emptied the node like a drain.
const (
	Eligible        Eligibility = "eligible"
	Cordoned        Eligibility = "cordoned"
	Draining        Eligibility = "draining"
	Drained         Eligibility = "drained"
	DrainFailed     Eligibility = "drain-failed"
	Maintenance     Eligibility = "maintenance"
	NodeQuarantined Eligibility = "quarantined"
)

// Addresses has a node's addresses, each as host:port.
type Addresses struct {
	Node    string // raft, gossip, rpc and content
	HTTP    string // the API
	Service string // the user's own service, "" = none
}

// Node is a member of the cluster.
type Node struct {
	ID                NodeID
	Instance          string // UUID of the data directory, and raft server id
	Incarnation       Incarnation
	Process           string // random id of the process
	Inventoried       bool   // the current incarnation has reported its inventory
	Revision          Revision
	Role              Role
	State             NodeState
	Since             Time // when State last changed
	Unreachable       Time // when it went down or overran maintenance; survives failover (docs/internals/rules.md#s13)
	Eligibility       Eligibility
	DrainDeadline     Time
	Drain             Drain    // set while the node is draining, drained or drain-failed; since feature level 3
	Absence           *Absence // its maintenance, nil = none; immutable
	OperatorChangedAt Time     // when an operator last changed Eligibility or Weight
	Falls             []Time   // recent failures and restarts, oldest first; immutable
	// FailedPulls are the chains whose pulls to this node have failed since its last
	// successful one. The slice is immutable.
	FailedPulls []ChainID
	// Listed is the revision from which the node's inventories are trusted about unlisted copies. An older
	// inventory may lack new copies, or contain dropped ones.
	Listed Revision
	// Surveyed is the revision at which the node began its last complete inventory. For the built-in store, it
	// is recorded from feature level 6 on. For a custom runner, only the first inventory is recorded: after a
	// restore or recovery (from level 12 on), and after joining (from level 13 on).
	Surveyed      Revision
	Zone          string
	Labels        Labels
	Addresses     Addresses
	Capabilities  Capabilities // as announced by the node
	CapacityBytes int64        // bytes available for content; 0 = unknown, unlimited
	Weight        Score        // 0 to 1; scales the node's scores, relative to the largest node weight
	NoSpace       bool         // free disk space is down to the reserve, so the node gets no new copies
	Version       string
	FeatureLevel  int // highest feature level that its build supports (docs/internals/rules.md#s19)

	// The following fields are set from feature level 7 on.
	Rack         string    // a failure domain inside the zone; "" = unknown
	Resources    Resources // capacities of named resources; an unlisted resource has capacity 0
	LoadCapacity Amount    // how much load it can take, relative to other nodes; 0 = unknown

	// The following fields are set from feature level 8 on.
	Conditions []Condition // sorted by kind; immutable
	NonVoter   bool        // it must never vote

	// The following fields are set from feature level 13 on.
	PullRate    int64 // how fast the node pulled its last large copies, in bytes per second; 0 = unknown
	CrawlsUntil Time  // the node pulled much too slowly, so new copies avoid it until this time
	Relief      Relief
	Arrivals    []Arrival // copies that recently came from overloaded nodes, oldest first; immutable

	Intake Relief // the last round of chains received from nodes with a low score; since feature level 14
}

// Drain records a node's copies and bytes at the start of a drain, so that the drain's progress can be
// computed.
type Drain struct {
	Began  Time
	Copies int
	Bytes  int64
}

// Usage is the totals of a node's copies and moves. It is derived from the chains, so the scheduler and the
// state machine use the same exact numbers.
type Usage struct {
	Pulling  int
	Ready    int
	Dropping int

	Weight        int64 // total weight of pulling and ready copies, in millionths
	UsedBytes     int64 // bytes of ready and dropping copies
	ReservedBytes int64 // bytes that pulling copies will take
	MovesIn       int   // open moves to this node, except repairs
	MovesOut      int   // open moves away from this node
	RepairsIn     int   // open repairs to this node

	Unconfirmed int // copies that wait for the node's inventory (docs/internals/rules.md#s2)
	Lost        int // copies marked lost (docs/internals/rules.md#s1)
}

// Add returns the sum of two usages.
func (u Usage) Add(v Usage) Usage {
	return Usage{
		Pulling: u.Pulling + v.Pulling, Ready: u.Ready + v.Ready, Dropping: u.Dropping + v.Dropping,
		Weight: u.Weight + v.Weight, UsedBytes: u.UsedBytes + v.UsedBytes, ReservedBytes: u.ReservedBytes + v.ReservedBytes,
		MovesIn: u.MovesIn + v.MovesIn, MovesOut: u.MovesOut + v.MovesOut, RepairsIn: u.RepairsIn + v.RepairsIn,
		Unconfirmed: u.Unconfirmed + v.Unconfirmed, Lost: u.Lost + v.Lost,
	}
}

// Neg returns the negated usage.
func (u Usage) Neg() Usage {
	return Usage{
		Pulling: -u.Pulling, Ready: -u.Ready, Dropping: -u.Dropping,
		Weight: -u.Weight, UsedBytes: -u.UsedBytes, ReservedBytes: -u.ReservedBytes,
		MovesIn: -u.MovesIn, MovesOut: -u.MovesOut, RepairsIn: -u.RepairsIn,
		Unconfirmed: -u.Unconfirmed, Lost: -u.Lost,
	}
}

// OpenMoves counts the open moves of the cluster by budget. A place-first move no longer
// counts once its target is ready.
type OpenMoves struct {
	Total   int
	Balance int
	Drain   int
	Repair  int // moves without a victim
}
