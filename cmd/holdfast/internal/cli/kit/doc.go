// Package kit has what the groups of commands share. It defines no command.
//
// Commands that talk to a cluster share their flags, [Access], and their connection,
// [Session]. [Layout] formats all tables, and a [Spawner] starts processes.
// Errors are one line on stderr that says what to do; exit.go has the exit codes.
package kit
