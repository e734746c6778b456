// Package filestore is a part of a Holdfast node: it is the built-in holder.Runner. It keeps the
// content of each chain on disk, copies content between nodes and verifies it, stores uploads, and
// regularly checks the files for damage.
//
// # On disk
//
//	<dir>/LOCK                      locked while a Store is open
//	<dir>/label                     written by the agent, which recognizes the directory by it
//	<dir>/origin                    the origin of the copies, and a list of foreign ones (package origin)
//	<dir>/small.db                  contents of up to SmallBytes and their records (package kvfile)
//	<dir>/small.db.bad-*            damaged versions and entries of it, set aside for the operator
//	<dir>/chains/<name>/            name = lower-case base32 of the SHA-256 of the chain id (docs/internals/rules.md#s6)
//	    id                          the chain id
//	    <sha256>.blob               verified bytes, never changed
//	    <sha256>.part               an unfinished pull, which the next pull resumes
//	    put-*.tmp, *.tmp            unfinished writes, removed when the store is opened
//	    <epoch>-<sha256|empty>.copy the record of one copy
//	    *.bad-*                     damaged files, set aside for the operator
//
// A copy is held if its record is valid and its blob exists with the size in the record. A
// blob is complete and synced before it gets its name, and its record is written after it. So
// a crash leaves either the old copies or the new ones. Different versions never share a
// file, and a reader names the version that it wants by its hash (docs/internals/rules.md#s3).
//
// In small.db, one transaction stores a content and its record, and concurrent copies share it.
// The keys are "<chain> <sha256>" and "<chain> <sha256> <epoch>". A content is in one place only,
// with all its records: small ones stay in files if they were stored before Config.ShareSmall.
//
// Copies that another cluster made are listed as foreign until a Pull of the same content
// adopts them, or the node's cluster continues that one.
//
// # What it does not do
//
// It does not know which version is current or which node should hold a chain. It removes a
// copy only when Drop or Abandon names exactly that copy. It does not authenticate the clients
// of its handler; the transport does.
//
// # Concurrency
//
// Open starts nothing. Run checks the files and removes leftovers until its context ends. All
// methods may be called from any goroutine. Changes to one chain's directory are serialized by
// a semaphore, which is not held while content is transferred. Waiting for it ends with the
// caller's context. The mutex of the index is never held during I/O. Large transfers take
// turns to hash, write and sync, uploads before pulls.
//
// # Testing
//
// Tests use real files in t.TempDir: leftovers of crashes, sources that fail, lie or stall,
// slow drops, and concurrent writers. Others run the store under a holder.Loop in a
// testing/synctest bubble. Config.Volume simulates a full disk.
//
// To run a node in your program, use package agent.
package filestore
