// Package backlog tells which HTTP requests may have waited in a socket during a long pause of this process
// (docs/internals/rules.md#s20). It refuses none itself. Everything is safe for concurrent use.
package backlog
