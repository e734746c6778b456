// Package procs starts the processes of the end-to-end tests, and ends them with their test. A test
// fails if one of its processes has logged a panic, or that replicas differ. A test that has failed
// shows the end of each log.
//
// Commands that only run to their end do not need it. All methods may be called from any goroutine.
package procs
