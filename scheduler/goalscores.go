package scheduler

import (
	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/placement"
)

// goalScores is the extra methods of the built-in scorer's [Scores], which compare nodes on goals in order of
// priority. With scores that lack these methods, a pass orders copies by weight alone, makes no room, and does not
// swap.
type goalScores struct {
	evictionOrder
	nodeComparer
	swapFinder
	absoluteScorer
}

// goalScoresOf returns the extra methods of the scores, or nil if any is missing.
func goalScoresOf(s Scores) *goalScores {
	o, orders := s.(evictionOrder)
	c, compares := s.(nodeComparer)
	e, exchanges := s.(swapFinder)
	r, rates := s.(absoluteScorer)
	if !orders || !compares || !exchanges || !rates {
		return nil
	}
	return &goalScores{o, c, e, r}
}

// absoluteScorer has the scores that do not depend on the other nodes.
type absoluteScorer interface {
	// Fitness returns how fit node is for chain, or NoScore.
	Fitness(chain placement.ChainID, node placement.NodeID) placement.Score
	// ScoredBy reports whether a user's low score is the only reason to move the chain's copy off the node. It also
	// returns the source that pushed the score, or "" for a [Custom] score.
	ScoredBy(chain placement.ChainID, node placement.NodeID) (source string, ok bool)
	// OwnerScore returns [placement.View.OwnerScore].
	OwnerScore() ownerScoreFunc
}

// swapFinder finds moves that help only in combination with other moves.
type swapFinder interface {
	// Swaps calls try with swaps that even out two nodes, the best first, until try returns true. The first chain
	// moves from the source to the target, and the second chain moves the opposite way. The swap's gain is passed as a
	// score, so that the floor and the gap apply. The copies function lists a node's candidates.
	Swaps(copies func(placement.NodeID) []*placement.Chain, try func(first, second *placement.Chain, from, to placement.NodeID, score float64) bool)
	// Outsized finds copies that overload their node all by themselves. It calls try with each such copy and a larger
	// node, until try returns true.
	Outsized(copies func(placement.NodeID) []*placement.Chain, try func(c *placement.Chain, from, to placement.NodeID, score float64) bool)
}

// evictionOrder tells the rebalancer which nodes and copies to try first, and which to skip.
type evictionOrder interface {
	// Urgency returns how much node needs to give up copies of a class, compared with other nodes.
	// It is [Urgent] or more if a higher-priority goal than even load may be at stake.
	Urgency(class *Class, node placement.NodeID) float64
	// Gain estimates the benefit of moving one of a group of similar copies off node. c is a sample of the group. The
	// others use exactly the same resources if equal is true, and otherwise differ by at most [Similarity]. ok is
	// false only if no copy of the group can move.
	Gain(class *Class, node placement.NodeID, c *placement.Chain, equal bool) (gain float64, ok bool)
	// MayLeave reports whether the copy of c on node might move. It is faster than Score.
	MayLeave(class *Class, node placement.NodeID, c *placement.Chain) bool
}

// Urgent is added to a node's urgency, or to a move's gain, for goals with a higher priority than even load. It
// exceeds anything that uneven load can add.
const Urgent = 1e9

// nodeComparer compares nodes as places for one copy of a chain. In each method, from is the copy's current node,
// or "" for a new copy.
type nodeComparer interface {
	// Outranked reports whether some other node, busy or not, beats the given node on a higher-priority goal than even
	// load. If so, the copy could not stay on the given node.
	Outranked(chain placement.ChainID, from, node placement.NodeID) bool
	// Spreads reports whether moving the copy to node keeps the chain at least as well spread over zones and racks.
	Spreads(chain placement.ChainID, from, node placement.NodeID) bool
	// Cramped returns the nodes that lack only room for the copy, the best first. If a baseline node is given, they
	// must also spread the chain over zones and racks better than the baseline does.
	Cramped(chain placement.ChainID, from, baseline placement.NodeID) []placement.NodeID
	// Withheld returns the hold that keeps the copy from moving to a better node, and when that hold ends.
	Withheld(chain placement.ChainID, from, node placement.NodeID) (relief.Hold, placement.Time)
	// Contrast returns the score component that decides between two nodes. If the second node is "", the best other
	// node is used. The result's Goal field is left empty.
	Contrast(chain placement.ChainID, from, node, other placement.NodeID) DecidingGoal
}

// Goals of the built-in scorer, in order of priority. GoalWishes covers colocation, anti-affinity and preferences.
// GoalLevel is even load. See docs/concepts/scoring.md.
const (
	GoalRules   = "rules"
	GoalZones   = "zones"
	GoalRacks   = "racks"
	GoalFitness = "fitness"
	GoalWishes  = "wishes"
	GoalLevel   = "level"
)

// Goal returns the goal to which the score component belongs.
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

// isFromUser reports whether the score component is a score that a user has supplied.
func (a Axis) isFromUser() bool { return a.Name == CustomAxis || a.Name == "pushed" }

// LoadCapacities returns a function that gives a node's capacity for load, relative to the mean of the given nodes.
// It uses the declared load capacities, and a node without one counts as average. If no node declares one, it uses
// the disk sizes, provided that all are known. Otherwise all nodes are equal.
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
