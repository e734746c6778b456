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
//
// # Readiness
//
// These rules also hold for "holdfast run --admin". Here, each call of Own counts as one process. A
// worker is not ready:
//
//   - until it has joined its pool for the first time;
//   - while it is new: until a process has run for 10 s or has ended idle, or the worker has been given
//     no chain for 20 s;
//   - while it has more failing chains than working ones: until enough of them run steadily, or have
//     been gone for a minute;
//   - when it has failed at every chain that it has tried, or at several in a row: until a chain runs
//     steadily;
//   - while the servers refuse it, or it trusts no server;
//   - between [Worker.SetNotReady] and [Worker.SetReady];
//   - while it is stopping.
//
// A ready worker stays ready during an outage of the servers, because a restart would not help. A new
// worker cannot become ready then, so a rollout waits.
//
// A process runs steadily after 10 s. After a failure, the next process must run twice as long as the
// failed process did, and at least 10 s. That time is at most a minute after a single failure, and at
// most 10 minutes if the chain fails repeatedly.
//
// One failing chain does not affect a worker that also has a working chain. A worker that has only ever
// had the failing chain stays not ready, because the worker cannot tell a bad chain from a bad release.
// Bad keys are an exception; see below.
//
// A new worker gets a chain within about 10 s, in spite of cooldowns. The worker may get no chain if
// the pool has none to spare, or if the pool has --placement scorer with a user's scores or cooldown.
// The worker then becomes ready without having run the program.
//
// Chains on demand that never start (docs/build/workers.md#bad-keys) make a worker not ready only in
// these cases:
//
//   - The worker is failing, because the chains work on other workers. That suggests a broken machine.
//   - Nothing has ever worked on the worker, and one of the chains works on another worker. That
//     suggests a bad release in a rollout.
//   - Nothing has ever worked on the worker, several keys have failed, and no worker runs a chain. That
//     suggests a bad first release.
//   - The chains have worked on the worker before, several keys have failed, and no worker runs a
//     chain. That suggests a program that was replaced.
//
// After such a failure, a new worker also stays not ready while the cause is unknown. That wait lasts
// for 20 s plus twice the time that the failed start took.
//
// # Retries
//
// A worker normally allows an overdue answer a third of its remaining lease (docs/internals/rules.md#w14). A Python
// worker whose program keeps the interpreter busy allows three quarters, and shortens its wait by as much as its
// answers are late. After silence or a 5xx, a worker prefers the other IP addresses of that server's name. With
// only one server, it also takes a new connection, so that a TCP balancer can choose another node.
package worker
