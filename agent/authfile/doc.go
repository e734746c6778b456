// Package authfile is a part of a Holdfast node: it reads the file for `--auth-file`, which lists the
// tokens that the API accepts, with their owners and roles.
//
// The file is a list in YAML or JSON. Unknown fields are errors:
//
//   - name: ci
//     sha256: 9f86d081884c7d659a2feaa0c55ad015a3bf4f1b2b0b822cd15d6c15b0f00a08
//     role: operate
//
// An entry with the role worker also has a pool.
//
// It contains only hashes, so reading it does not give access. A name may have several
// tokens with the same role, so that a token can be replaced without downtime.
//
// [File.Run] re-reads the file every few seconds. If the file is unreadable, empty or
// invalid, it logs an error and keeps the previous tokens. The methods of a File are safe
// for concurrent use.
//
// To run a node in your program, use package agent.
package authfile
