// Package proctree finds and kills the descendants of a process, also those that have daemonised, and
// has the timer at which a supervisor does so. It works only on Linux.
//
// The functions that wait for children wait for all children of the process, so only one goroutine
// may use them, and none may use [os.Process.Wait] meanwhile.
package proctree
