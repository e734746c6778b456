// Package lincheck checks what clients observed of a cluster. They record every operation
// with the times of its call and return. [Check] decides whether a cluster that keeps the
// rules S20 and S21 (docs/internals/rules.md#s20) could have answered like this. It needs only the
// recorded history.
//
// # What is checked
//
//   - linearizable: porcupine finds an order for the writes and linearizable reads
//     of each chain that explains their answers. The model is a chain with
//     compare-and-set by generation and by content hash.
//   - real-time: acknowledged writes and linearizable reads are not older than
//     any that returned before they were sent.
//   - its-revision: every read shows the effects of the acknowledged writes up to
//     its revision.
//   - invented, refused-then-seen: every value read was written, and not refused.
//   - applied-twice, repeated: a value has one generation, a generation one value.
//   - read-your-write, monotonic, blocking, headers: the guarantees of leader and
//     stale reads, blocking reads and headers.
//
// Except for the first, all checks use the revision, generation and content hash of the
// answers, and are fast. Porcupine does not rely on these numbers, and has to search.
//
// # What it does not do
//
// An operation with an unknown outcome may take effect at any time after its call, or
// never.
//
// # Concurrency and testing
//
// A [History] may be used by several goroutines. The tests check histories that a correct
// cluster could not produce, one for each check.
package lincheck
