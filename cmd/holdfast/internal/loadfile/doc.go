// Package loadfile reads the measured loads of chains over time from a CSV file, for `holdfast sim`.
// docs/reference/scenarios.md describes the layouts.
//
// The package opens no file and has no state, so it is safe for concurrent use.
//
// # Legends
//
// A legend such as rps{tenant="c1"} may stand for an id. Labels have the same names as the column of the chains in
// a table of scores. Of several, such as tenant and shard, the one with the ids counts. Without such a label,
// exactly one word of the legend must be an id.
package loadfile
