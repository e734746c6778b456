// Package lessor is a part of a Holdfast node: it has the leader's rules for the leases of processes that own
// chains (docs/concepts/ownership.md). It decides which process may renew, when a lease expires, and when all
// longer leases have ended after the lease length was shortened.
//
// [Leases] tracks the renewals of one term, only in memory. A new leader does not know when its predecessor last
// renewed a lease, and so assumes the latest possible time.
//
// The package proposes nothing and reads no clock. Simulations use it as the leader does. All
// methods are safe for concurrent use.
//
// To run a node in your program, use package agent.
package lessor
