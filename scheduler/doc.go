// Package scheduler decides which nodes should hold which chains.
//
// Most programs use this package only to supply their own scores, and need only these names:
//
//   - [Simple] is a scorer with two methods. [FromSimple] turns it into a [PlacementScorer].
//   - [Custom] is a scorer made of functions that see the whole chain and node. Pass it to scorer.With to add its
//     score to the built-in scorer.
//   - [Registry] holds a node's active scorer. Call [Registry.Install], and set the registry in cluster.Config.
//
// See docs/concepts/scorers.md. The other names serve the leader, the simulator and the built-in scorer.
//
// # How a pass works
//
// [Decide] is a pure function of the state, the telemetry, the time and a scorer. It
// returns a bounded list of decisions, each with its reason. Package fsm checks every
// decision again when it applies it. The leader, the dry run and [Explain] use the same
// code.
//
// A pass runs its stages in a fixed order: forced moves, ends of open moves, repair, drain,
// constraint, excess, balance, owners. It makes at most one decision per chain, because a decision
// names the chain's revision, which the first accepted one changes. Later stages take
// earlier decisions into account, see [Reservations].
//
// With the scores of package scorer, a copy that fits nowhere may first make room, and the rebalancer may
// swap two copies; see docs/concepts/scoring.md.
//
// Scores come from package scorer, or from the user's own [Simple] or [Custom]. Only a
// [Planner] keeps state between passes. No pass assumes that its decisions will be accepted.
//
// Chains of pools are no concern of Decide. [DecidePool] runs the same stages for one pool.
//
// Decide and Explain may be called concurrently, so a scorer must be safe for concurrent
// use, as a [Registry] is. The [Scores] that it returns for a pass are used by one
// goroutine.
//
// # Terms
//
//   - A [Gate] is a check that a decision must pass. An [Axis] is a component of a score.
//   - A node is open if it may get copies, and busy if its budget allows no more moves.
//   - The built-in scorer compares nodes on goals in order of priority. The last goal, [GoalLevel], is even load.
//   - An eviction round is a batch of chains that a node gives up or takes before it waits for the effect.
//
// # Files
//
//	pass, plan, planner                                     a pass; start with pass.go
//	balance, holds, evictafter, evictshare                  the rebalancer's rule
//	evict, belowfloor                                       the moves that it allows, and the copies that wait
//	forced, endmoves, repair, drainconstraint, excess       the stages for necessary work
//	balancestage, sourcenodes, victim                       which copies the rebalancer tries
//	swap, room, colocated, relief, slowcopy                 special moves
//	target, placeorwait, peers, crowding, reservations      where a copy may go
//	index, copyindex                                        which chains need work
//	scorer, simple, registry, goalscores, scorercalls       scorers, and the calls of users' code
//	owners, nextowner, successor, ownerload, ownerscores    which copy owns a chain
//	pool, projection, byname                                pools that the scorer places
//	explain*, check, *text, drainprogress                   the reasons, in words
package scheduler
