// Package resolve remembers the addresses of host names, so that a program can go on while its name
// server fails, denies the names, or does not answer.
//
// It is no cache that saves lookups: each use asks the resolver again, and a prompt answer always wins.
// A remembered address may belong to another machine by now, so callers must check who answers
// (docs/internals/rules.md#s27).
//
// A [Cache] is safe for concurrent use. It runs at most one lookup for each name, in a goroutine that
// ends at a time limit or with [Cache.Close].
package resolve
