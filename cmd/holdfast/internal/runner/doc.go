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
//
// # Limits of the guard
//
// A chain is released only when no descendant of its process is left. The mark is a limit on file locks
// (ulimit -x), which Linux ignores, and child processes inherit.
//
//   - The guard cannot kill processes of another user, or processes that a daemon has started on behalf
//     of the program.
//   - If the worker and the guard are both paused, nothing is killed. If both are killed, only the
//     first process of each chain dies.
//   - A daemon that resets the limit, as su may do, loses its mark. Marks do not work if the hard limit
//     is not "unlimited".
//   - With --sigterm process, children that outlive the main process are killed.
//
// # Restarts
//
//   - Failures count as "in a row" however slowly they come. The count begins anew when a process has
//     run for 10 minutes, or has exited with status 0.
//   - If no other worker can take a chain that was given back, the chain returns to the same worker,
//     and the pauses between restarts go on growing.
//   - A process that is killed because the lease ends has not failed.
//   - While more than 32 chains of a worker wait to come up, the worker does not restart an on-demand
//     chain that has not worked yet. The worker gives the chain back at its first failure.
//
// # Starts with a listener
//
//   - A process that ends before it listens has failed, even with exit status 0.
//   - For the probes, a process counts as running only from the moment at which it listens.
//   - While all processors are busy, a worker starts one process per processor. The next process starts
//     when one of them listens, or after 3 s. Chains for which a request waits start first.
//   - For each new connection, the worker checks that the listening socket belongs to the process or to
//     a descendant. If /proc hides the files of the process, as after a change of user in a container,
//     the worker checks only the user of the socket.
//
// A process that does not listen within --start-timeout is stopped, and its chain is given back.
//
// # Addresses
//
// If --listen has the host 0.0.0.0 or no host, --address is required. Port 0 in --address stands for
// the port of --listen.
//
// --address without --listen only tells callers where to connect. All processes of the worker then
// share that address, so the worker warns if it has several processes. At a hand-over, such a
// process gets SIGTERM half a second late, so that callers can turn away before it closes its port. The
// delay counts towards handover_timeout, and takes at most a tenth of that time. The server itself must
// finish the requests that are still open at SIGTERM, or their callers get 502. If the server cannot
// do that, use --listen.
//
// # Requests
//
// A request names its chain in the header Holdfast-Chain, which the proxy sets. The worker passes the
// request on unchanged. The worker reports the requests per second of each chain as the chain's load.
//
// The worker opens no more connections to a process than fit into the listen queue of the process. So a
// stock server survives the burst of requests that have waited for its start. An accepted connection
// takes no place in the queue, so long requests and streams do not hold up other requests. Where the
// kernel does not show the queue (sock_diag), the worker opens 400 connections a second for the first
// 10 s.
//
// # Stops
//
// At a hand-over or a stop, a process gets SIGTERM when its open requests have finished. Streams that
// are still open a second after SIGTERM are cut. An open request delays SIGTERM for a limited time:
//
//   - A websocket, or an event stream that answers a GET, does not delay it.
//   - An answer of unknown length, or a gRPC call that is still sending, delays it by at most 5 s.
//   - Any other request delays it by at most four fifths of handover_timeout.
//
// A request that arrives while --idle is stopping a process waits for a new process. The old process
// still has all of handover_timeout to end. A chain that was not created on demand is never idle, and
// the first such chain makes a worker with --idle log a warning.
//
// # Processes that hang
//
// A process hangs if one of these signs lasts for 30 s. The worker then logs a warning, and stays
// ready. Its report names up to three chains, by their keys if they have keys.
//
//   - The process, or another process in its Unix session, is stopped by a signal such as SIGSTOP.
//   - The process cannot write, because nobody reads the output of the worker.
//   - With --listen, the process has begun no answer to its requests, and either it has not reacted to
//     a check, or at least three callers have given up.
//   - With --address but without --listen, the process has left a connection to that port in its listen
//     queue.
//
// The worker sends the check after 15 s without an answer. The check is "OPTIONS *" without a Host
// header, on a new connection. Most servers refuse that request before the application sees it, and
// some servers log the refusal. Any status counts as a reaction, and so does a closed connection. A
// process without unanswered requests gets no check.
//
// These cases do not count as hanging:
//
//   - A stream or websocket is quiet.
//   - A request or long poll takes long, and the server reacts to the check.
//   - The server takes no connections, while the caller of its present request still waits. With
//     --listen, this case does count once other callers have been giving up for 5 minutes.
//   - Callers give up on a method, path and query that the process has never answered within a second.
//     But if the process has never answered any request, callers that give up do count.
//
// So a deadlock is not detected while the server reacts to the check and all its callers wait without
// end. The finding also appears for a server that is only overloaded. For example, all its threads are
// busy for 30 s, or its only thread works that long for a caller who has left.
package runner
