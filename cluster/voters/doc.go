// Package voters is a part of a Holdfast node: it plans which servers of the raft configuration vote, one change
// at a time (docs/internals/rules.md#s16).
//
// The target number of voters is the largest odd number up to MaxVoters for which there are enough members that
// vote or may vote. Unhealthy members count too, so failures do not reduce the target. The target is at least
// Input.Floor. With three zones or more, it is lowered, down to three, to keep any zone from having a majority.
//
// A standby that has caught up replaces a dead voter. With an odd number of voters, the
// dead one is demoted first; with an even number, the standby is promoted first. Either
// way, a majority never needs more healthy voters than before. A healthy voter that must
// leave is replaced first. An unfit voter hands over leadership, and then its vote if a
// standby can take it. Voters are spread over zones. Every planned change can be committed
// by the healthy voters and leaves them a majority.
//
// The package is pure: the same Input gives the same Change. It neither measures health
// nor applies changes.
//
// To run a node in your program, use package agent.
package voters
