// Package scorer implements the built-in [scheduler.PlacementScorer].
//
// It takes a copy off its node, and compares all nodes that could hold it, its own included.
// Goals are ranked, and the first difference decides (docs/internals/rules.md#s23):
//
//  1. Rules: the node must be allowed to hold the copy, and have room for it, also after growth.
//  2. Zones: the fewest other copies of the chain in the zone.
//  3. Racks: the same for the rack.
//  4. Fitness: the disk is not full; weight, health, round trip, pushed and custom scores reach the floor.
//  5. Wishes: colocation, then anti-affinity.
//  6. Even load (the goal "level"): the lowest price for the load, bytes and named resources that the copy takes
//     (docs/internals/rules.md#s22). A missed preference adds to the price.
//
// The best node scores 1, whatever goals it misses. A node that only has a higher price scores
// less, down to 0.1. One that loses at a higher goal scores 0.01 to 0.05, or its fitness if that is
// why. One that the rules exclude scores 0. The low scores are 0.01 for the zone, 0.02 for the rack,
// 0.03 for a full disk, 0.04 for a colocation and 0.05 for an anti-affinity. See docs/concepts/scoring.md.
//
// A [Scorer] is immutable and may be shared. The scores that it returns for a pass follow
// the pass's reservations. Nothing reads a clock or keeps state between passes.
//
// To add a score of your own, use [With]. Do not wrap the [scheduler.Scores] that [Scorer.Bind] returns: the planner
// looks for further methods on them. Behind a wrapper, it silently stops swapping copies and making room for them.
//
// The prefilter reports, from the nodes alone, whether the rebalancer might move any copy of a class off
// a node, and then whether it might move any of a group of similar ones. So a pass over a
// balanced cluster of a million chains examines no chain.
package scorer
