// Package history is a part of a Holdfast node: it records the cluster's changes in local files, for
// longer than the replicated state can. The changes are decisions, audit entries, changes of nodes, and
// every earlier placement.
//
// [Store.Add] takes the entries that the state machine applies. It only appends to a list in memory;
// [Store.Run] writes blocks of about a thousand changes to files, the oldest of which are deleted when
// they exceed the size limit. Raft applies the entries after its last snapshot again when a node starts,
// so [Store.Sync] must be called before a snapshot is completed. Nothing else is synced.
//
// The history may have gaps: a node that gets a snapshot from the leader misses the entries
// before it, a disk may be full or damaged. That never stops the node. [Store.Walk] reports
// each gap to the reader, and [Store.Fill] fetches the missing blocks from other nodes.
//
// All methods may be called from any goroutine.
//
// To run a node in your program, use package agent.
package history
