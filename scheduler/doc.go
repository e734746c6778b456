// Package scheduler decides which nodes should hold which chains.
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
// With the scores of package scorer, a copy that fits nowhere may first make room, and balance may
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
// # Files
//
//	pass, plan, planner                                         a pass; start with pass.go
//	balance, holds, evictafter, evictshare                      the rebalancer's rule
//	evict, belowfloor                                           the moves that it allows, and the copies that wait
//	forced, ending, repair, leave, excess, balancestage         the stages of a pass
//	victim, donors, swap, room, relief, slowcopy                what the stages share, and special moves
//	target, gate, crowding, reservations                        where a copy may go
//	index, copyindex, wait, stuck                               which chains need work
//	scorer, simple, registry, ranker, calls                     scorers, and the calls of users' code
//	owners, nextowner, successor, ownerload, ownerscores        which copy owns a chain
//	pool, projection, byname                                    pools that the scorer places
//	explain, explainbalance, explainnode, gatetext, nodetext    the reasons, in words
package scheduler
