// Holdfast runs and operates clusters.
//
// Commands that talk to a cluster share their flags, [access], and their connection,
// [session]. [layout] formats all tables. `holdfast dev` runs each node as a process.
// Errors are one line on stderr that says what to do; exit.go has the exit codes.
//
// The files cmd_* have the commands, flags_* read their arguments, and print_* write their output.
//
// # Concurrency
//
// A command runs on one goroutine, and waits for the goroutines and processes that it
// starts. The first interrupt stops an agent gracefully, the second one at once.
//
// # Testing
//
// Tests run a whole [program] in their own process, against a fake node. Help and tables
// are compared with golden files, which -update writes.
package main
