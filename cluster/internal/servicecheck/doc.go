// Package servicecheck has the health check of a node's service (docs/concepts/ownership.md#health-checks).
//
// [Run] makes one check, and package verdict judges the results. The package starts no goroutine that
// outlives a call.
package servicecheck
