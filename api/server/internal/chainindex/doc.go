// Package chainindex finds the chains that status, findings and metrics report, without reading all
// chains for each request.
//
// An [Index] is derived from the views that its callers pass. It is neither stored nor replicated, starts
// no goroutine, and is safe for concurrent use. The tests of package server compare it with a count of
// all chains.
package chainindex
