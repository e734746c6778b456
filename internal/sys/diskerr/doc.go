// Package diskerr recognizes errors that say nothing about the bytes of a file: a wrong permission,
// a full or read-only volume, a lock, or a limit of the process. Callers must not treat such a file
// as damaged. The package also says what an operator can do about each.
//
// It changes no file, and has no state. It requires Unix.
package diskerr
