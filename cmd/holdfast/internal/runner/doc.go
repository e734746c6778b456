// Package runner is the work of `holdfast run`: it runs one process for each chain that a worker owns
// (docs/build/workers.md). It works only on Linux.
//
// The processes are children of one guard, which is this executable in a session of its own. Each has
// a deadline, the worker's last promise for its chain, and the guard kills it then by a timer of the
// kernel. So a worker that hangs or is stopped cannot keep anything alive. If the worker dies, the
// guard kills everything; if the guard dies, the worker does.
//
// No process watches a single chain, because that would cost megabytes. Instead, the first process of
// a chain adopts the orphans among its descendants, as the first process of a container does. The
// guard adopts them only when that one ends. So a child that the guard has not started is always left
// over from a process that has ended, and a chain is free when there is no such child.
package runner
