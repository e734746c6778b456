// Package digest notices servers whose replicated states differ (docs/internals/rules.md#s28). It repairs
// nothing, and adds nothing to the log.
//
// The leader compares the states in rounds, with three calls to each server:
//
//  1. Keep names a cluster time in the near future. The server keeps its last view up to that
//     time. So all have a view of the same index, however fast entries are applied.
//  2. Sum asks for the digest of the view at that index.
//  3. Tell brings the [Result]. Every server knows it, so it outlives the leader.
//
// A server that does not answer, lags behind or has another digest format is left out of a round,
// and what was known about it stays.
//
// All methods of [Comparer] may be called concurrently. Apply never waits for a digest.
package digest
