// Package logstore is a part of a Holdfast node: it stores raft's log, stable values and snapshots on disk. It is
// fail-stop: after the first write that fails or exceeds its time limit, every call fails.
//
// hashicorp/raft continues after such errors, which is dangerous: a follower whose
// DeleteRange failed applied entries that were never committed, and a leader whose disk
// hangs stays leader forever, because heartbeats need no disk. So the store keeps the
// first error and closes Failed, and the node must stop.
//
// Until then, raft keeps running, and it panics when it cannot write its term or read an
// entry. ForRaft returns a view of the store that ends the calling goroutine instead
// (runtime.Goexit), as if the process had died at that write. Guard makes this safe for
// raft.NewRaft, which writes on its caller's goroutine.
//
// Open checks the structure and all entries of the file, and refuses a damaged one. The
// metadata of snapshots has a checksum, too.
//
// A Store is safe for concurrent use. Each write has its own goroutine. If a write hangs
// in the kernel, the goroutine and the open file remain until the process ends.
//
// To run a node in your program, use package agent.
package logstore
