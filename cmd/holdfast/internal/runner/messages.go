package runner

import "time"

// order is a message to the guard about one tree: a process with all its descendants.
type order struct {
	Tree uint64
	// Start has the path and all arguments of a new process. Environ is added to that of the guard.
	Start, Environ []string
	Deadline       time.Duration // by the clock of package awake; 0 = unchanged
	Term, Kill     bool
	Alone          bool // with Term: only the first process gets the signal, and the rest is killed when it ends
}

// report is a message of the guard. A tree has one when its command runs, and one when it is gone.
type report struct {
	Tree    uint64
	PID     int    // of a command that runs
	Mark    uint64 // of that command, or 0; the other fields are for a tree that is gone
	Status  string // how its first process has ended, or why it could not start
	Success bool   // exit status 0
	Overdue bool   // it was killed at its deadline, or not started because that had passed
	Killed  bool   // at its deadline, or by an order
}
