package scheduler

import (
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ranker has what a pass asks of scores that rank goals, as those of package scorer do. With other
// scores, it orders copies by their weight alone, makes no room, and does not swap.
type ranker struct {
	orderer
	comparer
	exchanger
	rater
}

// rankerOf returns nil unless the scores rank goals.
func rankerOf(s Scores) *ranker {
	o, orders := s.(orderer)
	c, compares := s.(comparer)
	e, exchanges := s.(exchanger)
	r, rates := s.(rater)
	if !orders || !compares || !exchanges || !rates {
		return nil
	}
	return &ranker{o, c, e, r}
}

// rater has the scores that do not depend on the other nodes.
type rater interface {
	// Fitness returns how fit node is for chain, or NoScore.
	Fitness(chain placement.ChainID, node placement.NodeID) placement.Score
	// ScoredBy reports whether the copy of chain on node has a better node only because a user's score is low.
	// source is that of the score, or "" if it is a custom one.
	ScoredBy(chain placement.ChainID, node placement.NodeID) (source string, ok bool)
	// OwnerScore returns [placement.View.OwnerScore].
	OwnerScore() ownerScoreFunc
}

// exchanger finds moves that pay only together with others.
type exchanger interface {
	// Swaps calls try with exchanges that level two nodes, the best first, until it returns true:
	// first goes from one node to the other, and second comes back. score is like that of a
	// copy that would gain as much by a single move. copies returns a node's candidates.
	Swaps(copies func(placement.NodeID) []*placement.Chain, try func(first, second *placement.Chain, from, to placement.NodeID, score float64) bool)
	// Outsized calls try with copies that alone overload their node, and with larger nodes, until it
	// returns true.
	Outsized(copies func(placement.NodeID) []*placement.Chain, try func(c *placement.Chain, from, to placement.NodeID, score float64) bool)
}

// orderer tells balance where to begin, and what to skip.
type orderer interface {
	// Urgency returns how much node needs to give up copies of a class, compared with other nodes.
	// It is [Urgent] or more if a goal above level may be at stake.
	Urgency(class *Class, node placement.NodeID) float64
	// Gain estimates what moving a copy like that of c off node would achieve. ok is false only
	// if no such copy can move. These copies are of one class, and take as much of the node as
	// that of c: exactly if equal is true, else within [Similarity].
	Gain(class *Class, node placement.NodeID, c *placement.Chain, equal bool) (gain float64, ok bool)
	// MayLeave reports whether the copy of c on node might move. It is faster than Score.
	MayLeave(class *Class, node placement.NodeID, c *placement.Chain) bool
}

// Urgent is more than level can add to the urgency of a node, or to the gain of a move.
const Urgent = 1e9

// comparer compares nodes for the copy of a chain that is on from, or for a new one if from is "".
type comparer interface {
	// Outranked reports whether a copy could not stay on node, because another one, which may
	// be busy, meets a goal above level better.
	Outranked(chain placement.ChainID, from, node placement.NodeID) bool
	// Spreads reports whether the copy shares no more zones or racks on node than on from.
	Spreads(chain placement.ChainID, from, node placement.NodeID) bool
	// Cramped returns the nodes that could hold the copy if other copies left, and where it would
	// share fewer zones or racks than on the node than ("" = none). The best come first.
	Cramped(chain placement.ChainID, from, than placement.NodeID) []placement.NodeID
	// Withheld returns the hold because of which the copy does not move to a better node, and its end.
	Withheld(chain placement.ChainID, from, node placement.NodeID) (relief.Hold, placement.Time)
	// Contrast compares node with other or, if that is "", with the best other node. It leaves the
	// name of the goal empty.
	Contrast(chain placement.ChainID, from, node, other placement.NodeID) DecidingGoal
}

// Goals of the production scorer, the highest first. See docs/concepts/scoring.md.
const (
	GoalRules   = "rules"
	GoalZones   = "zones"
	GoalRacks   = "racks"
	GoalFitness = "fitness"
	GoalWishes  = "wishes"
	GoalLevel   = "level"
)

// Goal returns the goal to which the axis belongs.
func (a Axis) Goal() string {
	switch a.Name {
	case "gate", "capacity":
		return GoalRules
	case "spread":
		return GoalZones
	case "rack":
		return GoalRacks
	case "free", "weight", "health", "near", "pushed", CustomAxis, GoalFitness:
		return GoalFitness
	case "colocate", "anti-affinity", "prefer":
		return GoalWishes
	}
	return GoalLevel
}

// fromUser reports whether the axis is a score that a user has supplied.
func (a Axis) fromUser() bool { return a.Name == CustomAxis || a.Name == "pushed" }

// LoadCapacities returns a function that says how much load a node can take, relative to the open
// ones. That is its load capacity, or the mean of those that have one. If none has, it is its
// disk, provided that all disks are known. Otherwise nodes are equal.
func LoadCapacities(open []*placement.Node) func(*placement.Node) float64 {
	declared, loads, bytes, sized := 0.0, 0.0, 0.0, len(open) > 0
	for _, n := range open {
		if n.LoadCapacity > 0 {
			declared, loads = declared+1, loads+float64(n.LoadCapacity)
		}
		sized, bytes = sized && n.CapacityBytes > 0, bytes+float64(n.CapacityBytes)
	}
	return func(n *placement.Node) float64 {
		switch {
		case declared > 0 && n.LoadCapacity > 0:
			return float64(n.LoadCapacity) * declared / loads
		case declared == 0 && sized && n.CapacityBytes > 0:
			return float64(n.CapacityBytes) * float64(len(open)) / bytes
		}
		return 1
	}
}
