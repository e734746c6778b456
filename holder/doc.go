// Package holder defines what your service implements to hold and own chains: an [Adapter], a [Runner]
// or an [Own] function. Choose by the service's local data, and set your choice in agent.Config:
//
//   - Data that changes needs an [Adapter]. A move then waits until the new copy has every write.
//     Package shard has an Adapter for a Go service that keeps its shards in files.
//   - Data that never changes needs a [Runner], which makes a [Copy] for each [Assignment]. A move copies
//     the data once and then drops the old copy, so it loses whatever was written there meanwhile.
//   - Without local data, [Own] is enough. It acts for a chain while the node has the [Ownership], and a
//     [Gate] admits requests only during that time. Own also works together with a Runner.
//
// # Inside a node
//
// The rest of the package is the part of a node that drives a Runner; your service does not call it. It
// compares the node's tasks ([placement.Tasks]) with the copies on its disk, and has the Runner carry out
// the difference.
//
// [Diff] is the comparison. It is a pure function. [Loop] watches the state, runs pulls and
// drops with limits, retries and backoff, and reports the results. Each report carries the
// lineage, incarnation and epoch that it is based on, so outdated ones are refused.
//
// The package enforces these safety rules:
//   - No copy is made from nothing. A copy is dropped only if a committed order names its
//     epoch, or if a newer version has replaced it. While Held fails, nothing is reported.
//     An outdated view of the state is ignored (docs/internals/rules.md#s1).
//   - Superseded versions stay until enough disks have the current one
//     (docs/internals/rules.md#s3).
//   - Work on one chain is serial (docs/internals/rules.md#s4).
//   - The leader's probe passes through the loop (docs/internals/rules.md#s18).
//
// A copy that this cluster did not make is dropped only if a discard names it. If only one
// other copy is left, a copy with a content hash is dropped only if the other one exists: a
// Runner that is a [Prover] compares the bytes. A copy that has to stay is reported as kept.
// Implement Prover if your Runner can read its copies on two nodes.
//
// # What it does not do
//
// It makes no placement decisions, stores nothing durably, and uses no network. It reads the
// state through [State] and sends reports through [Reports]; package cluster implements
// both. The Runner moves the bytes; package filestore is the built-in one.
//
// # Concurrency
//
// New starts nothing. Run blocks, and returns when the goroutines that it started have ended.
// All state belongs to one goroutine, which does no disk I/O. Other goroutines call Pull,
// Drop, Prove, Held and Report. Config.MaxPulls bounds the pulls, drops and proofs of large
// copies. There is at most one call of Held and one of Report at a time. Probe and Copies may
// be called from any goroutine.
//
// # Testing
//
// Diff has a table of cases under testdata, and a property test that it drops no copy without
// a rule. The loop runs in a testing/synctest bubble: here with a Runner in memory, in
// package filestore with real files.
package holder
