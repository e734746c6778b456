// Package memstore is software that replicates itself, in memory, with a [holder.Adapter] for each machine.
//
// A copy's data is a list of writes. Replicas get them at once, unless a [Fault] prevents it. A client writes
// just before each step of a primary that serves, and at [Fleet.Write]. The [Fleet] counts confirmed writes that
// a later primary lacks, and reports each step that breaks the contract of an adapter.
//
// It starts no goroutine. Its methods are safe for concurrent use.
package memstore
