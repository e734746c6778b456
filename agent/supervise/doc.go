// Package supervise is a part of a Holdfast node: it lets a program in any language act for the chains
// that a node owns.
//
// A [Desk] is the node's service ([holder.Own]) and answers the program, which asks over HTTP
// what it owns. An answer is a promise for a few seconds, which the desk gets from the node.
// A chain is given back when the program releases it, when all processes of the program are
// gone, or when the last promise is over.
//
// An [Adapter] does the same for a program that drives software which replicates itself: it is the
// node's [holder.Adapter], and passes each step on to the program. It makes no promises to the program,
// which has no clock, but keeps them for each copy that lets clients in.
//
// A [Runner] starts the program under a supervisor, a process of its own that runs
// [Main]. The supervisor adopts all descendants of the program, so it knows when none is
// left. If the agent dies, it kills them and records that in the data directory, and the next
// agent frees the chains at once (docs/concepts/ownership.md). It also kills them shortly before a promise is
// over, unless the program has got a longer one or confirmed that it has stopped. That deadline is a
// timer of the kernel, so it holds while the agent is paused. A supervisor that was paused too gives an
// adapter up to 2 s to confirm. Supervisors exist only on Linux.
//
// To run a node in your program, use package agent.
package supervise
