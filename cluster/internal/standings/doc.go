// Package standings carries standings, the status reports of the replicas of databases, to the leader,
// outside the log. Each node with an adapter has a [Sender], and each term of a leader has a [Table].
//
// A sender sends only what has changed. Each request carries the number of the last answered request. A
// leader that has not seen that request, such as a new leader, asks for all reports again. The package
// decides nothing; package primaries does. All methods are safe for concurrent use.
package standings
