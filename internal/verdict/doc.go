// Package verdict has the leader's decisions outside its passes. Measurements go in, and operations come out.
// Package leader measures with real calls, and package sim with simulated ones.
//
//   - An [Examiner] finds slow disks and links and broken channels, and says when the leader should hand over.
//   - [Services] turns health checks into conditions.
//   - [Voters] changes the raft configuration.
//   - [FirstEntry], [Outage] and [RaiseLevel] return the entries about the term and the feature level.
//
// The package starts no goroutine, reads no real clock and logs nothing. One goroutine drives each value, except
// where a method says otherwise.
package verdict
