package scheduler

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Config is the replicated configuration. See [placement.Config.Validate].
type Config = placement.Config

// DefaultConfig returns the configuration of a new cluster.
func DefaultConfig() Config { return placement.DefaultConfig() }

// DecisionsMax is the maximum number of decisions in a plan, so that they fit one log
// entry.
const DecisionsMax = 512

// Limits of the texts in a plan, so that it fits one log entry.
const (
	planBytesMax   = 448 << 10 // bytes of all decisions; reasons count twice
	reasonBytesMax = 896       // bytes of a reason
)

// WorkUsual is the recommended value of [Input].Work. The rebalancer examines that many chains in tens of
// milliseconds, if none of them can move.
const WorkUsual = 5_000

// Input is everything that a pass depends on.
type Input struct {
	View   *placement.View
	Facts  placement.Facts
	Now    placement.Time // cluster time of the pass
	Config Config
	Scorer PlacementScorer // nil = none, and the rebalancer does nothing
	Cursor Cursor          // where the last pass stopped; zero = start at the beginning
	Work   int             // maximum number of chains that a stage examines; 0 = unlimited

	Down placement.ServiceDown
	// Renewed reports whether a node has renewed its lease recently; nil = all nodes have. A new leader learns only
	// from a renewal whether the node's service is down.
	Renewed func(*placement.Node) bool
	// Lag returns how far a database's replica on a node is behind its primary, and whether it is
	// fit to take over; see [placement.View.MaySucceed]. nil = no replica lags.
	Lag func(*placement.Chain, placement.NodeID) (lag time.Duration, fit bool)
	// Unreplicated describes the data that a database's primary on the given node does not replicate, or returns "".
	// The rebalancer leaves a database with such data alone. nil = all data is replicated.
	Unreplicated func(placement.ChainID, placement.NodeID) string
	// Pools returns what only the leader knows about a pool; nil = nothing. [Decide] does not call it.
	Pools func(placement.PoolID) PoolFacts
	// Watch guards the node against a scorer that hangs or panics. If it is nil, a panic of the scorer propagates.
	Watch *scoring.Watch
}

// Cursor says where each stage continues if the last pass could not examine all of its
// chains: after the chain named here, in cyclic order (docs/internals/rules.md#s25).
type Cursor struct {
	Ending     placement.ChainID
	Refill     placement.ChainID
	Repair     [repairKinds]RepairCursor
	Drain      placement.ChainID
	Constraint placement.ChainID
	Excess     placement.ChainID
	// BalanceNode and Balance name the copy after which the rebalancer continues.
	BalanceNode placement.NodeID
	Balance     placement.ChainID
	Owner       placement.ChainID
	// Waiting records when each copy began to wait for [placement.Config.EvictAfter]; nil = no copy waits.
	Waiting placement.Table[string, placement.Time]
}

// RepairCursor is a position in the repair queues of one kind, which are sorted by live
// copies, then id.
type RepairCursor struct {
	Live  int
	Chain placement.ChainID
}

// Plan is the result of a pass.
type Plan struct {
	Decisions []placement.Decision // in the order of the stages, at most one per chain
	Next      Cursor               // the Cursor of the next pass
	Wake      placement.Time       // when the first chain that waits for a timer becomes due; Never = none
	More      bool                 // a limit ended a stage early: call again with Next
	Passes    int                  // passes needed to examine all chains; 1 unless Work ended a stage early

	// ForArrival has the chains that [DecidePool] evicts under the exception for arriving workers
	// (docs/internals/rules.md#w18).
	ForArrival []ChainID
}

// Decide returns what should be done about the state. It is pure, and examines every chain;
// a [Planner] makes the same plans repeatedly at a lower cost.
func Decide(in Input) Plan { return NewPlanner().Plan(in, nil) }

// isFrozen reports whether new moves are stopped. An expired freeze holds until the state
// machine has ended it.
func (p *pass) isFrozen() bool {
	f := p.view.Freeze
	if f != nil {
		p.wakeAt(f.Until)
	}
	return f != nil
}
