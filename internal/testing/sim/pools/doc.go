// Package pools simulates pools of workers with random faults. The state machine, the leader's rules
// and the invariants of every log entry are the real ones. Workers, servers, clocks and the network are
// simulated: a worker keeps its five duties and no more (docs/reference/protocols.md#worker).
//
// Package sim moves in steps of seconds, which suits copies. Leases are lost and won within
// milliseconds, so this simulation is a queue of events. It has no goroutine and no real clock, and a seed
// repeats a run exactly.
//
// While faults strike, these must hold in true time:
//
//   - one-owner: no two workers act for a chain, or for pools of one name that map keys differently. With
//     on_silence continue, that holds only for those whose leases last.
//   - token-grows: each token is used once, and one that is used within a lease is the largest so far.
//   - sent-away: no worker hears that its session has ended while the state has it.
//   - evicts-for-better, never-refused: in pools that a user's scorer places, a chain moves only as its scores
//     say, and no worker that it refuses gets one. At rest, no chain may have a worker that is better by the gap.
//
// Then the faults end. Every chain must get an owner that acts, every pool of equal workers must become even,
// only running workers may have sessions, none may keep a condition, and the log must stop growing.
package pools
