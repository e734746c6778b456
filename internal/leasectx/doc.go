// Package leasectx lets the context of an ownership carry a check of its lease.
//
// A timer ends that context, and timers are late after a pause of the process. The check reads the clock itself.
// The package has no state.
package leasectx
