// Package runner is the work of `holdfast run`: it runs one process for each chain that a worker owns
// (docs/build/workers.md). It works only on Linux.
//
// The processes are children of one guard, which is this executable in a session of its own. Each has
// a deadline, the worker's last promise for its chain, and the guard kills it then by a timer of the
// kernel. So a worker that hangs or is stopped cannot keep anything alive. If the worker dies, the
// guard kills everything; if the guard dies, the worker does.
//
// No process watches a single chain, because that would cost megabytes. The guard adopts all orphans,
// and waits for them. It knows whose they are by their session, or by the mark that each start gets
// (proctree.Mark). An orphan with neither may belong to any chain, so it is killed when any one ends.
// Where marks do not work, the first process of a chain adopts its orphans, and has to wait for them.
//
// With a listener, the front passes each request to the gate of its chain, which lasts as long as the
// ownership. The gate holds it until there is a backend: one process that listens on a port of its own.
//
// One monitor looks at all processes every few seconds, and tells the cluster of those that hang.
package runner
