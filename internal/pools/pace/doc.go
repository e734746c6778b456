// Package pace slows down what can wait while the renewals of workers are late, so that overload does not
// feed itself (docs/internals/rules.md#w20). A [Meter] says how late they are. [Joins] admits workers at a
// server, a [Budget] limits changes of owners at the leader, and [Pause] slows clients down.
//
// Times are those of any monotonic clock. The package starts no goroutine and reads no clock, so simulations
// use it as servers do. Its types are not safe for concurrent use, and their zero values are ready.
package pace
