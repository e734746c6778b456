// Package content is a part of a Holdfast node: it receives, replicates, commits and serves the
// content of chains on nodes that keep content as files (package filestore).
//
// A PUT is streamed through this node to the disks of write_copies holders concurrently, and to
// those that have been copying one version after the other for long. Only its commit goes through
// the leader (docs/internals/rules.md#s3). A GET is served from this node's disk or from a live copy on
// another node, and always returns exactly the version that the state specifies. A supply
// sends many small contents that their chains have lost to all holders at once.
//
// Neither a PUT nor a GET waits for a slow node, which may be this one. If a transfer is late, a second
// one starts on another holder, and the first to finish counts. The slower holder is then the last
// choice for some seconds.
//
// The package neither handles client requests nor finds the leader: package api/server
// does, and passes a [server.Committer] with each PUT. It does not decide which nodes
// hold a chain.
//
// All methods are safe for concurrent use. Each transfer has its own goroutine. One that waits for
// this node's disk may outlive its request; [Service.Wait] waits for it.
//
// The tests of package agent cover it with whole nodes.
//
// # Chains that are saved all the time
//
// A PUT goes to write_copies holders. If a chain is saved all the time, its other holders may copy one version
// after the other and never have the current one. After ten seconds a PUT goes to them, too, so that moves end. It
// waits for them for a second (five for a large move, or as long as it has taken so far), and succeeds without
// them. The node that has received it then leaves them out for 30 seconds.
//
// To run a node in your program, use package agent.
package content
