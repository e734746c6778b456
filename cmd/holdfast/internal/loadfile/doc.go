// Package loadfile reads the measured loads of chains over time from a CSV file, for `holdfast sim`.
// docs/reference/scenarios.md describes the layouts.
//
// The package opens no file and has no state, so it is safe for concurrent use.
package loadfile
