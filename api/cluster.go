package api

import "time"

// ClusterStatus is the answer to GET /v1/status.
type ClusterStatus struct {
	Cluster      Cluster      `json:"cluster"`
	Node         string       `json:"node"` // the answering node
	Version      string       `json:"version"`
	Leader       *Leader      `json:"leader"`
	Term         uint64       `json:"term"`
	Index        uint64       `json:"index"`
	Revision     uint64       `json:"revision"`
	ClusterTime  ClusterTime  `json:"cluster_time"` // of the last log entry
	LeaderTime   ClusterTime  `json:"leader_time"`  // the same clock now; null: the answering node does not lead
	Nodes        NodeCounts   `json:"nodes"`
	Voters       []string     `json:"voters"`
	Chains       ChainCounts  `json:"chains"`
	Owned        OwnedCounts  `json:"owned"`
	MovesOpen    int          `json:"moves_open"`
	Freeze       *Freeze      `json:"freeze"`
	RepairPause  *RepairPause `json:"repair_pause"`
	RestoreGuard *Guard       `json:"restore_guard"`
	Orphans      int          `json:"orphans"`
	Heartbeat    *Heartbeat   `json:"heartbeat"`          // null: none yet
	Replicas     *Replicas    `json:"replicas"`           // null: the answering node knows of no comparison yet
	Recovery     *Recovery    `json:"recovery,omitempty"` // left out if no chain needs attention
	State        *StateSize   `json:"state,omitempty"`    // left out by an older server

	// Stale is left out while a leader confirms the state of the answering node.
	Stale *Staleness `json:"stale,omitempty"`
	// Join is left out once the answering node is in a cluster.
	Join *JoinStatus `json:"join,omitempty"`
	// Now is the present cluster time. While there is a leader, every node knows it within 2 s. An older
	// server leaves it out.
	Now ClusterTime `json:"now,omitempty"`
	// Scorers has the name of each voter's scorer, as far as the answering node knows them.
	Scorers map[string]string `json:"scorers,omitempty"`
	// ScorerFaults has the useless answers that the leader's scorer has given lately, by kind.
	ScorerFaults []ScorerFault `json:"scorer_faults,omitempty"`
	// LastHour has the moves of the last hour of cluster time. It is left out below feature level 13.
	LastHour *Churn `json:"last_hour,omitempty"`
	// Balance is left out if no copy is below the floor, and no chain is in cooldown.
	Balance *Balance `json:"balance,omitempty"`

	// Pools is left out if there is none. Chains and Owned include the chains of pools, which have no
	// copies and count as healthy.
	Pools *PoolCounts `json:"pools,omitempty"`
	// Replication is left out if there is no database, or no leader has told the answering node.
	Replication *ReplicationStatus `json:"replication,omitempty"`
	// CatchingUp lists the nodes whose log is behind the leader's. It is left out if there is none.
	CatchingUp []CatchUp `json:"catching_up,omitempty"`

	// Quorum reports whether the answering node knows a leader. Without one, the other fields
	// have the last committed state, and Gossip says which nodes answer now.
	Quorum       bool         `json:"quorum"`
	Gossip       *Gossip      `json:"gossip"`        // null: with a quorum, or unknown
	SpentBudgets []string     `json:"spent_budgets"` // limits that make moves wait, in words
	StuckMoves   []StuckMove  `json:"stuck_moves"`   // open moves without progress, the oldest first
	Unplaceable  []WhyNowhere `json:"unplaceable"`   // why chains are unplaceable, the most frequent reason first

	// Unplaced says why no node can take the first copy of new chains, which count as unavailable.
	Unplaced []WhyNowhere `json:"unplaced"`
	// Exposure counts the chains with too many copies in one zone or rack, whatever their health. The
	// worst kind is first, and kinds that no chain has are left out.
	Exposure []ExposedChains `json:"exposure"`
	// OverCapacity lists the capacities that are exceeded, by node. Dead nodes are left out.
	OverCapacity []Excess `json:"over_capacity"`
	// Findings is all that is unusual, the worst first. It is empty if all is well, and nil in the answer
	// of an older server.
	Findings []Finding `json:"findings"`
}

// ScorerFault counts the useless answers of one kind that a Go scorer has given. The count begins again when there
// has been none for a minute or two.
type ScorerFault struct {
	Kind    string `json:"kind"` // panic, late, out-of-range, unknown-node or repair-waits
	Count   int    `json:"count"`
	Example string `json:"example"`
}

// Excess says that the copies on a node take more of a resource than it has.
type Excess struct {
	Node     string  `json:"node"`
	Resource string  `json:"resource"` // bytes, or a named resource
	Used     float64 `json:"used"`     // by the copies that are not dropping
	Capacity float64 `json:"capacity"`
	Advice   string  `json:"advice"`
}

// Gossip says which members the answering node hears by gossip.
type Gossip struct {
	Alive  []string `json:"alive"`
	Silent []string `json:"silent"`
}

// StuckMove is an open move that has made no progress for a while.
type StuckMove struct {
	Move
	Since ClusterTime `json:"since"` // of the last progress
}

// WhyNowhere is the most frequent reason why no node can take a copy of some chains.
type WhyNowhere struct {
	Chains  int    `json:"chains"` // of the first 100 such chains
	Example string `json:"example"`
	Why     string `json:"why"` // starts with "the node"
}

// Heartbeat is how long voters wait for the leader before they elect another one.
type Heartbeat struct {
	Timeout Duration    `json:"timeout"`
	Reason  string      `json:"reason"` // why it is not shorter
	Since   ClusterTime `json:"since"`
}

// Cluster identifies the cluster.
type Cluster struct {
	ID           string `json:"id"`
	Name         string `json:"name"`
	Lineage      string `json:"lineage"`
	FeatureLevel int    `json:"feature_level"`
}

// NodeCounts counts the nodes by state.
type NodeCounts struct {
	Alive   int `json:"alive"`
	Suspect int `json:"suspect"`
	Sick    int `json:"sick"`
	Dead    int `json:"dead"`
	Full    int `json:"full"` // alive ones that have reached their disk reserve
}

// ChainCounts counts the chains by health.
type ChainCounts struct {
	Total       int `json:"total"`
	Healthy     int `json:"healthy"`
	Under       int `json:"under"`
	Over        int `json:"over"`
	Unavailable int `json:"unavailable"`
	Unplaceable int `json:"unplaceable"`
	Quarantined int `json:"quarantined"`
	// Unwritable counts the databases that have all their copies, but take no writes. They are not
	// among Healthy.
	Unwritable int `json:"unwritable,omitempty" required:"false"`
}

// OwnedCounts counts the chains that need an owner. Deleted ones count until their owner has
// given them back.
type OwnedCounts struct {
	Total  int `json:"total"`
	Vacant int `json:"vacant"` // without an owner now
	// Continuing is how many databases have a primary that may serve without a leader.
	Continuing int `json:"continuing,omitempty" required:"false"`
	// LeaseTTL is how long the chains of a lost machine wait until others may own them: the
	// configured lease_ttl, or longer if disks are slow or the servers are busy.
	LeaseTTL Duration `json:"lease_ttl"`
	// Down and Stuck are nodes whose service is not running, or has not stopped working for a chain
	// that it has lost. Only the leader knows them.
	Down  []string `json:"down"`
	Stuck []string `json:"stuck"`
	// WorkerRenewals is how many leases of workers are renewed a second. Only the leader knows it.
	WorkerRenewals int `json:"worker_renewals,omitempty" required:"false"`
	// WorkerLateness is how late these renewals are, if that keeps more workers from joining. Only the leader
	// knows it.
	WorkerLateness Seconds `json:"worker_lateness,omitempty" required:"false"`
}

// Freeze prevents new moves, except forced ones.
type Freeze struct {
	Reason string      `json:"reason"`
	Actor  string      `json:"actor"`
	Since  ClusterTime `json:"since"`
	Until  ClusterTime `json:"until"` // null: until thawed
}

// FreezeRequest is the body of POST /v1/freeze. Without for, the freeze lasts until
// POST /v1/thaw.
type FreezeRequest struct {
	For    *Duration  `json:"for" required:"false"`
	Reason NullString `json:"reason" required:"false"`
}

// RepairPause is a pause of repairs, because many nodes became unreachable at once.
type RepairPause struct {
	Since ClusterTime `json:"since"`
	Until ClusterTime `json:"until"`
	Nodes []string    `json:"nodes"`
}

// Guard lists the nodes whose inventory a restore is waiting for.
type Guard struct {
	Missing []string `json:"missing"`
}

// Decision is one decision of the history, or a change of a node, a worker or the leader: then chain
// is empty and to is the node or worker.
type Decision struct {
	Revision uint64 `json:"revision"`
	Index    uint64 `json:"index"`
	Term     uint64 `json:"term"`
	Chain    string `json:"chain"`
	// Kind is one of assign, open-move, complete, call-off, drop; grant, hand-over, release, expire, quarantine;
	// node, leader, worker, worker-condition, no-leader.
	Kind        string      `json:"kind"`
	Cause       string      `json:"cause"`
	From        NullString  `json:"from"`
	To          NullString  `json:"to"`
	Source      NullString  `json:"source"` // the node from which a new copy is to be read
	Reason      string      `json:"reason"`
	Verdict     string      `json:"verdict"` // accepted, or the code of the refusal
	ScoreFrom   *float64    `json:"score_from"`
	ScoreTo     *float64    `json:"score_to"`
	Actor       string      `json:"actor"`
	ClusterTime ClusterTime `json:"cluster_time"`
	WallTime    time.Time   `json:"wall_time"`

	// ReasonName is the reason for programs, such as first-copy. For a node, it is its new state or
	// eligibility. An older server leaves out this field and the following ones.
	ReasonName string `json:"reason_name,omitempty" required:"false"`
	// Was is the state or eligibility that a node had before.
	Was string `json:"was,omitempty" required:"false"`
	// Title says to people what a decision did to its chain.
	Title string `json:"title,omitempty" required:"false"`
	// Detail says to people why.
	Detail string `json:"detail,omitempty" required:"false"`

	// FromName is the name of the worker From, while its session lasts.
	FromName string `json:"from_name,omitempty" required:"false"`
	// ToName is the same for To. A record of the kind worker has it also after the session has ended.
	ToName string `json:"to_name,omitempty" required:"false"`
}

// DecisionList is the answer to GET /v1/decisions, newest first.
type DecisionList struct {
	Decisions []Decision `json:"decisions"`
	Next      NullString `json:"next"`
	Gaps      []Gap      `json:"gaps"`
	// Stale is set if no leader confirms the list: to unconfirmed or expired.
	Stale string `json:"stale,omitempty" required:"false"`
}

// Explanation is the answer to GET /v1/chains/{id}/explain: what the scheduler would do
// with the chain now, and why.
type Explanation struct {
	Chain       string      `json:"chain"`
	Action      string      `json:"action"` // none, move, repair, drop
	Cause       NullString  `json:"cause"`
	Text        string      `json:"text"`
	Gates       []Gate      `json:"gates"` // in the order tried
	Holders     []Candidate `json:"holders"`
	Candidates  []Candidate `json:"candidates"`
	WouldChange []string    `json:"would_change"`
	Owner       *Owner      `json:"owner"`  // null: none
	Vacant      *Vacancy    `json:"vacant"` // null: it has an owner, or needs none

	Goal *DecidingGoal `json:"goal"` // null: the scorer ranks no goals, or no copy is in question

	// Pool is that of the chain. The explanation is then about its owner. It has gates, holders and candidates
	// only if the scorer places the pool.
	Pool NullString `json:"pool,omitempty" required:"false"`

	// Only a chain of a pool has these; they are as in [Chain].
	Spec       *Spec       `json:"spec,omitempty" required:"false"`
	Load       *float64    `json:"load,omitempty" required:"false"`
	Quarantine *Quarantine `json:"quarantine,omitempty" required:"false"`

	// Only a database has these.
	Primary NullString `json:"primary,omitempty" required:"false"` // why the owner was chosen
	Waits   []string   `json:"waits,omitempty" required:"false"`   // what a hand-over or a drop waits for

	Replication *Replication `json:"replication,omitempty"` // as in [Chain]
}

// DecidingGoal says why a node is better or worse for a copy than another one.
type DecidingGoal struct {
	Goal       string     `json:"goal"`        // rules, zones, racks, fitness, wishes, level
	Axis       string     `json:"axis"`        // the part of it in which the nodes differ
	Node       string     `json:"node"`        // the target of the next step or, without one, the node in question
	Found      string     `json:"found"`       // its numbers in that axis
	Other      NullString `json:"other"`       // the node that balance takes the copy from, else the best other node; null: none
	OtherFound NullString `json:"other_found"` // its numbers
}

// Gate is a condition that the scheduler checked, with the value and the limit.
type Gate struct {
	Name  string     `json:"name"`
	Cause NullString `json:"cause"` // of the decision that needs it; null: every decision
	Pass  bool       `json:"pass"`
	Value NullString `json:"value"`
	Limit NullString `json:"limit"`
	Text  string     `json:"text"` // what was found, in words
}

// Candidate is a node's suitability for a chain.
type Candidate struct {
	Node     string     `json:"node"`
	Eligible bool       `json:"eligible"`
	Code     NullString `json:"code"`  // why it is not eligible
	Why      NullString `json:"why"`   // the same in words, to be put after the name of the node
	Score    *float64   `json:"score"` // null: no score
	Limiting NullString `json:"limiting"`
	// Axes are the parts of the score. The built-in scorer's score is relative to the best node, and may hide a low
	// fitness. The last axis is then "fitness", with the figure to show, and Limiting names its lowest part.
	Axes []Axis `json:"axes"`

	Name string `json:"name,omitempty" required:"false"` // of a worker
}

// Axis is one part of a score.
type Axis struct {
	Name  string     `json:"name"`
	Value *float64   `json:"value"` // null: unknown, so not used
	Input NullString `json:"input"` // what it was computed from
	Goal  string     `json:"goal"`  // to which it belongs, see DecidingGoal
}

// Change is the data of an event for a node, chain, move, pool or worker that no longer exists.
type Change struct {
	ID       string `json:"id"`
	Revision uint64 `json:"revision"`
	Deleted  bool   `json:"deleted"`
}

// Reset is the data of a reset event. The stream continues after Revision; list everything
// to learn of earlier changes.
type Reset struct {
	Lineage  string `json:"lineage"`
	Revision uint64 `json:"revision"`
}

// Kinds of events.
const (
	EventDecision = "decision"
	EventMove     = "move"
	EventChain    = "chain"
	EventNode     = "node"
	EventConfig   = "config"
	EventReset    = "reset"
	EventPool     = "pool"
	EventWorker   = "worker"
)
