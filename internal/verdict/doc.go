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
//
// # Slow nodes
//
// Each link probe returns the times of a node's last three disk checks. A disk is slow if even the best of these
// took more than 60 ms. A link is slow if three of ten round trips took more than 150 ms; between zones, a steady
// delay of up to 150 ms more does not count.
package verdict
