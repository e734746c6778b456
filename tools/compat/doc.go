// Package compat is a test that this tree keeps what each release offered to programs: exported Go
// names, commands, flags, routes, JSON fields, metrics, environment variables and the messages between
// nodes. `make compat` runs it.
//
// There is no golden file. The test takes the source of a release from the git history, reads
// both trees in the same way, and reports what only the release has. Additions are always allowed.
// It compares forms, not behavior.
//
// It is in the module of the tools, so that programs that import Holdfast do not depend on apidiff.
package compat
