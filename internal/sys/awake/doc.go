// Package awake has the clock by which leases end (docs/internals/rules.md#o3). Unlike Go's own, it also runs
// while the machine sleeps. A [Watch] tells when that has happened. Everything is safe for concurrent
// use.
package awake
