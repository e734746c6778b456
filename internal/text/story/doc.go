// Package story words the past, as package findings words the present: what happened to the cluster, and
// what followed from it. The page, top and the command line only show the result.
//
// It reads the typed fields of a node's history, and never the text of a reason. What the history cannot
// prove, it leaves out. It has no clock and no state, so any goroutine may call it.
package story
