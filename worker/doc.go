// Package worker owns chains of a pool, without raft, gossip or a data directory.
//
// A worker is a process of your service. It only dials out, to any server of the cluster. [Run] joins a
// pool, and calls your function Own for each chain that the worker gets. When Own returns, the chain is
// given back. docs/build/workers.md is the manual; package route finds the owner of a key for callers.
//
// Own must return when Ownership.Yield is closed, after it has finished its work, and at once when its
// context ends: then another worker may own the chain. A worker never runs Own twice at once for a
// chain, and never twice with one token.
//
// [Worker.Status] says whether the service works, and [Worker.Handler] serves that to probes.
//
// A worker keeps trying while no server answers, and joins again if the servers have ended its session.
// It has one connection, and a second one for some seconds after it had news while a request waited.
package worker
