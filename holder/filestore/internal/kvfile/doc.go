// Package kvfile keeps many small values in one bbolt file. It adds three things to bbolt:
//
//   - Concurrent writes share a transaction and its syncs. Unlike bbolt's Batch, a write never
//     waits for a timer.
//   - [DB.Repair] sets a damaged file aside, and keeps the entries of all intact leaves. If the
//     list of free pages is damaged, deleted entries may return. If the newer meta page is,
//     the last transaction is lost.
//   - [DB.Compact] and [DB.Trim] return the space of deleted entries to the file system.
//
// Damage that appears while the file is open is an error too, with two exceptions that need a new
// process: a page that refers to itself, and the loss of both meta pages, may crash or block bbolt.
//
// It checks the structure of the file, but not keys and values: the caller must be able to
// verify these. It relies on the caller to keep other processes out of the directory.
//
// bbolt maps the file, so the pages that were read count as memory of the process. The kernel can
// reclaim them.
//
// A DB is safe for concurrent use, and has no goroutines.
package kvfile
