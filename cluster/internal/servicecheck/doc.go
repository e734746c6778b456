// Package servicecheck has the health check of a node's service (docs/concepts/ownership.md#health-checks).
//
// [Run] makes one check. A [Record] has the leader's results for one process, and chooses the nodes
// that make the next check. [Judge] turns the records of all nodes into conditions.
//
// The package starts no goroutine that outlives a call, and commits nothing. A Record is not safe for
// concurrent use.
package servicecheck
