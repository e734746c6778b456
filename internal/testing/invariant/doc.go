// Package invariant checks the named invariants of the design.
//
// A [Checker] gets every committed log entry in order, and applies the operations one by
// one to its own copy of the replicated state. So it sees the state before and after each
// operation. Its errors start with the name of the violated invariant.
//
// A checker must be used by one goroutine. The simulations use it directly. Tests of whole
// nodes use an [Audit], which feeds checkers with what the nodes apply, across restarts,
// restores and recoveries.
package invariant
