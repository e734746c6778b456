// Package lessor has the leader's rules for the leases of processes that own chains
// (docs/concepts/ownership.md): which process may renew, when a lease expires, and when only leases
// of the present length are left.
//
// [Leases] are those of one term. They are only in memory: a new leader waits for as long as the
// longest lease before it expires one.
//
// The package proposes nothing and reads no clock. Simulations use it as the leader does. All
// methods are safe for concurrent use.
//
// This package is a part of a node. To run a node in your program, use package agent.
package lessor
