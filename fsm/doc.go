// Package fsm is a part of a Holdfast node: it is the replicated state machine. It applies Raft's log
// entries to chains, nodes and moves, or refuses them. An eviction and its chain's LastRebalance commit in
// one entry, so cooldowns survive a failover.
//
// [Machine.Apply] takes entries in log order and returns one result per operation. It
// checks every precondition again, so a decision based on an older state is refused, never
// merged. [Machine.View] returns the state at one revision; it costs one atomic load and
// never waits for Apply. [View.WriteTo] writes a snapshot, and [Machine.Restore] reads one.
//
// The package owns the codec of log and snapshot: deterministic CBOR with integer keys,
// decoded strictly. The same state has the same bytes on every node; a golden file pins the
// bytes of every operation. Decisions are frequent, so they have a faster encoder and
// decoder of their own. Fuzzing and property tests check that these match the general
// codec.
//
// The package is pure: it has no clock, and cluster time arrives in the entries
// (docs/internals/rules.md#s13). Apply and Restore must not be called concurrently. All other
// methods may be called from any goroutine.
//
// The files are in groups:
//
//   - ops*: the operations of the log.
//   - apply*: what each operation checks and changes.
//   - state*: the tables of the state, and the queries on them.
//   - codec*: the bytes of log and snapshot.
//   - restore*: how a saved state is merged with the present one, and with the data on the disks.
//   - audit*, entry: the audit log and the history.
//
// To run a node in your program, use package agent.
package fsm
