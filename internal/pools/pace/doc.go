// Package pace slows down what can wait while the renewals of workers are late, so that overload does not
// feed itself (docs/internals/rules.md#w20). A [Meter] says how late they are. [Joins] admits workers at a
// server, a [Budget] limits changes of owners at the leader, and [Pause] slows clients down.
//
// Times are those of any monotonic clock. The package starts no goroutine and reads no clock, so simulations
// use it as servers do. Its types are not safe for concurrent use, and their zero values are ready.
//
// # What waits for late renewals
//
//	what                   up to 40 ms late             later
//	joins at a server      200 a second                 fewer; from 120 ms, or 40 ms for some seconds, none
//	grants and first uses  20,000 a second              fewer, down to 50 at 600 ms
//	hand-overs             count as 50 grants           from 120 ms, as 400
//	requests of clients    lists and events take turns  from 100 ms all do, with pauses
//
// Fleets below 200 workers, or 200 renewals a second, join freely. A larger fleet grows by half with each round of
// renewals, so that lateness can show.
package pace
