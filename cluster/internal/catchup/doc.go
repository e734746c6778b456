// Package catchup lets a follower that is far behind catch up with one snapshot.
//
// raft keeps a fixed number of entries behind its newest snapshot. If more are written during a
// transfer, the follower needs the next snapshot as soon as it has one, and so on for ever. A
// [Tracker] learns from the leader's transport where such followers are, and a [Log] keeps the
// entries that they need, within a bound. Nothing of this is replicated: a new leader starts anew.
//
// All methods are safe for concurrent use. The package starts no goroutine.
package catchup
