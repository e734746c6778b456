// Package standings carries standings, the status reports of the replicas of databases, to the leader,
// outside the log. Each node with an adapter has a [Sender], and each term of a leader has a [Table].
//
// A sender sends only what has changed. A request names the last one that was answered, so a leader that
// lacks it, such as a new one, asks for everything. The package decides nothing; package primaries does.
// All methods are safe for concurrent use.
package standings
