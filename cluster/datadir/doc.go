// Package datadir is a part of a Holdfast node: it manages the data directory, which holds the node's
// identity and the little state that must survive a crash before raft has a log.
//
//	format      version of this layout; unknown versions are refused
//	lock        locked (flock) while a process uses the directory
//	instance    UUID created with the directory; the raft server id (docs/internals/rules.md#s14)
//	node-id     node id that the directory was first opened for
//	cluster     name of the cluster and, once known, its id
//	pledge      bootstrap proposal that this node has pledged to (docs/internals/rules.md#s15)
//	withdrawn   proposals of this instance that will never bootstrap (docs/internals/rules.md#s15)
//	heartbeat   the cluster's heartbeat (docs/internals/rules.md#s17)
//	names       last known IP addresses of host names; only hints, so damage is ignored
//	owner       last process that could own chains
//	program     last run of the program that the agent supervises, and whether it has ended
//	role        what manages the node's copies: the built-in store, a runner or an adapter
//	content-label  the label of the node's content directory, which has it in its file "label"
//	specs/      a file for each copy of an adapter, with its chain's last spec; damage is ignored
//
// Every file is one line of text and a checksum. It is replaced atomically: written to a
// temporary file, synced, renamed, and the directory synced. After a crash, it has either
// the old or the new content. Anything else is reported as damage, with the name of the
// file, and never repaired.
//
// The package requires Unix, because it uses flock and directory syncs. A Dir is safe for
// concurrent use.
//
// To run a node in your program, use package agent.
package datadir
