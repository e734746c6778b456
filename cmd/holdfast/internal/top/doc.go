// Package top draws the state of a cluster for a terminal: the worst thing that is true now, the
// answers to three questions, the pools, each machine with its copies, and what happened last. It
// has the same contents as the page /ui/.
//
// [Feed] reads the state. A [View] is what the user looks at, which keys change. [Draw] makes a
// [Picture] of both. The package starts no goroutines and does not touch the terminal. A Feed and a
// View must each be used by one goroutine; a [State] does not change.
package top
