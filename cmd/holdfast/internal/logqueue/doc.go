// Package logqueue keeps a command working while nobody reads its output. A write to a full pipe blocks,
// and with it every goroutine that logs.
//
// A [Queue] is safe for concurrent use. It has a goroutine only while lines wait.
package logqueue
