// Package awake has the clock by which leases end (docs/OWNERS.md#o3). Unlike Go's own, it also runs
// while the machine sleeps. The package has no state, and starts no goroutine.
package awake
