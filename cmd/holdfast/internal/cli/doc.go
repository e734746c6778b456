// Package cli is the program holdfast. It joins the groups of commands below it into one tree, and adds
// help and completion. The groups import package kit, and not each other.
//
// In all these packages, the files cmd_* have the commands, flags_* read their arguments, and print_*
// write their output.
//
// # Concurrency
//
// A command runs on one goroutine, and waits for the goroutines and processes that it
// starts. The first interrupt stops an agent gracefully, the second one at once.
//
// # Testing
//
// Tests run a whole [kit.Program] in their own process, against a fake node. Help and tables
// are compared with golden files, which -update writes. All tests that run a command line are in this
// package, because each test binary takes seconds to link. Besides its commands, a group exports only
// what these tests need.
package cli
