// Package agent runs one node of a cluster inside a Go program: a [cluster.Node], the
// HTTP API, and the runner or adapter that manages its copies. "holdfast agent" is this
// package with flags.
//
//	a, err := agent.New(agent.Config{Node: "n1", DataDir: "data", BootstrapExpect: 1, Adapter: shards})
//	if err == nil {
//		err = a.Run(ctx)
//	}
//
// [Config] has the settings. Which of them connect your service depends on its local data:
//
//   - Data that changes: set Adapter. Package shard has one for a Go service that keeps its shards in files.
//   - Data that never changes: set Runner. A move copies the data once, and so would lose later writes.
//   - No local data: set only Own.
//
// With neither an Adapter nor a Runner, the node keeps uploaded content as files.
//
// # Startup and shutdown
//
// [Agent.Run] serves the API first: until the log is replayed, /livez succeeds and
// /readyz reports that the node is not ready. Then it opens the content directory and
// runs the node.
//
// It stops in this order:
//  1. your service, for the chains that this node owns: it can still use the API. An adapter
//     stays for up to 3 s more, until its chains have new primaries;
//  2. the API port, and content for other nodes: requests in progress are finished, and
//     new ones go to other nodes;
//  3. the node, which transfers leadership while it still serves forwarded writes;
//  4. the servers on the node port;
//  5. the content directory, because all others use it.
//
// If a part fails, Run stops the others and returns the error. It restarts only the program
// of Config.Service; the rest is the job of a supervisor. If the stop does not end, because a disk
// hangs, Run gives up and returns an error: 5 s after a failure, and otherwise 20 s after step 2.
//
// # Concurrency
//
// New starts nothing. Run returns when all goroutines have ended, unless it gives up; the
// directories then stay locked until they do. All other methods are safe for concurrent use.
//
// # Testing
//
// Tests run agents on a simulated network inside testing/synctest bubbles and use their
// HTTP API. To test your own service, use package testcluster.
package agent
