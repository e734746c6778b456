// Package status tells operators about chains with acks (docs/build/databases.md): how far each copy is,
// whether a chain takes writes, and which nodes it needs. It decides nothing about primaries.
//
// It is pure. All its types are read-only, so several goroutines may share them.
package status
