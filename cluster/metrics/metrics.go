// Package metrics is a part of a Holdfast node: it declares the node's metrics. All parts of package
// cluster share the same [Metrics].
//
// To run a node in your program, use package agent.
package metrics

// Gauge is a value that can go up and down. prometheus.Gauge implements it.
type Gauge interface{ Set(value float64) }

// Counter is a value that only goes up. prometheus.Counter implements it.
type Counter interface{ Add(delta float64) }

// Observer records samples. prometheus.Histogram implements it.
type Observer interface{ Observe(value float64) }

// Metrics holds the metrics of a node. They are passed in, so that a process can run
// several nodes and the caller chooses how to export them. All fields must be set unless
// their comment says otherwise; [New] returns a value that discards everything.
type Metrics struct {
	Leader       Gauge // 1 while this node leads and has applied all entries of earlier terms
	Term         Gauge // raft term
	AppliedIndex Gauge // raft index of the local view
	Revision     Gauge // revision of the local view
	Chains       Gauge // chains in the state
	Nodes        Gauge // nodes in the state

	Owned           Gauge    // chains that need an owner
	Vacant          Gauge    // chains that need an owner and have none
	VacantSeconds   Observer // time that a chain was without an owner, as seen by the leader
	HandoverSeconds Observer // time from the request for a hand-over to the next owner, as seen by the leader
	LeasesRenewed   Counter  // leases that this node has renewed as the leader
	LeasesExpired   Counter  // leases that expired while this node was the leader

	// These count what this node does for pools as the leader. They may be nil.
	SessionsRenewed Counter
	SessionsExpired Counter
	ChainsRevoked   Counter // chains taken from a worker that did not yield in time
	Brakes          Counter
	WorkerHandOver  func(cause string) // a worker was asked to yield a chain

	Calls Counter // RPCs that this node has received

	// These three may be nil.
	StateComparisons  Counter // comparisons for which this node sent the digest of its state
	StateDiffers      Gauge   // 1 while its state differs from that of the majority
	ReplicasDiffering Gauge   // servers whose state is wrong, or may be

	HistoryBytes Gauge // size of this node's history files
	HistoryBegan Gauge // time of the oldest entry, in seconds since 1970; NaN = empty
	HistoryGaps  Gauge // gaps in this node's history that other nodes could fill

	Load            Gauge // this node's run queue per core, smoothed; NaN = unknown, as for the next two
	FreeBytes       Gauge // free bytes on the content volume, minus the reserve
	MemoryFreeBytes Gauge // memory available to programs

	Entries      Counter  // log entries proposed by this node
	Operations   Counter  // operations in those entries
	ApplySeconds Observer // time to apply an entry

	Heartbeat         Gauge // raft's current heartbeat timeout on this node, in seconds
	WorstWriteSeconds Gauge // longest synced write of the last minutes
	WorstLagSeconds   Gauge // longest delay of a timer in the last minutes

	Elections            Counter  // times this node became leader
	HandOvers            Counter  // times it transferred leadership itself
	PassSeconds          Observer // duration of a scheduler pass
	FirstDecisionSeconds Gauge    // from this node's election to the end of the first pass; NaN until then
	// Decision counts a decision proposed by this node. The second argument is "accepted", or the code with
	// which the decision was refused.
	Decision func(cause, verdict string)
	// ScorerFaults counts the scorer's unusable answers while this node leads. It may be nil.
	ScorerFaults func(kind string, count int)
	// Probe counts a probe of a member; ok says whether it succeeded.
	Probe func(ok bool)
}

// discard implements all kinds of metrics and ignores the values.
type discard struct{}

// Set does nothing.
func (discard) Set(float64) {}

// Add does nothing.
func (discard) Add(float64) {}

// Observe does nothing.
func (discard) Observe(float64) {}

// New returns metrics that discard everything. Callers replace those that they need.
func New() *Metrics {
	return &Metrics{
		Leader: discard{}, Term: discard{}, AppliedIndex: discard{}, Revision: discard{}, Chains: discard{}, Nodes: discard{},
		Owned: discard{}, Vacant: discard{}, VacantSeconds: discard{}, HandoverSeconds: discard{}, LeasesRenewed: discard{}, LeasesExpired: discard{}, Calls: discard{},
		StateComparisons: discard{}, StateDiffers: discard{}, ReplicasDiffering: discard{},
		HistoryBytes: discard{}, HistoryBegan: discard{}, HistoryGaps: discard{},
		Load: discard{}, FreeBytes: discard{}, MemoryFreeBytes: discard{},
		Entries: discard{}, Operations: discard{}, ApplySeconds: discard{},
		Heartbeat: discard{}, WorstWriteSeconds: discard{}, WorstLagSeconds: discard{}, HandOvers: discard{},
		Elections: discard{}, PassSeconds: discard{}, FirstDecisionSeconds: discard{},
		Decision: func(string, string) {}, Probe: func(bool) {},
	}
}
