package scheduler

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ChainID and NodeID let a [Simple] scorer be written without package placement.
type (
	// ChainID is the name of a chain.
	ChainID = placement.ChainID
	// NodeID is the name of a node.
	NodeID = placement.NodeID
)

// Simple is a scorer with two methods, which ranks the nodes itself. [FromSimple] makes it a
// [PlacementScorer].
//
// Scores are from 0 to 1. Finite scores outside are clamped; NaN and ±Inf count as no score.
// The methods may be called concurrently. They should be fast, because the leader asks about
// every copy on every tick. While they hang or panic, evictions pause, and all else goes on.
//
// In a pool that the scorer places, each node is a worker, with the id POOL:SESSION. If Score returns false for
// that id, Score is called again with the worker's name. BestAlternative may return an id or a name, and its
// exclude list has both forms.
//
// A scorer may also have a method Name() string; see [Traits]. Without that method, it is named after its type.
type Simple interface {
	// Score returns how good node is for chain, or false if it has no opinion. A copy
	// without a score stays where it is.
	Score(chain ChainID, node NodeID) (float64, bool)
	// BestAlternative returns the best node for chain that is not in exclude, with its
	// score, or false if there is none. exclude has the holders of the chain. If the node
	// that it returns cannot take the copy, it is asked again with a longer list.
	BestAlternative(chain ChainID, exclude []NodeID) (NodeID, float64, bool)
}

// FromSimple returns a scorer that asks s, or nil if s is nil. It is used instead of the
// built-in scorer, so it alone decides about load and zones.
//
// The worst copy of a chain moves if it scores below the floor (by default 0.5), and the best
// alternative scores higher by more than the gap (by default 0.2). A missing copy goes to the
// best alternative or, if there is none, to the least loaded node. Whatever s returns, the
// safety rules, requirements, cooldowns and budgets hold.
func FromSimple(s Simple) PlacementScorer {
	if s == nil {
		return nil
	}
	return &simpleScorer{simple: s, Custom: Custom{
		Name: nameOf(s, ""),
		Score: func(c *placement.Chain, n *placement.Node) (float64, bool) {
			score, ok := s.Score(c.ID, n.ID)
			if !ok && c.Spec.Pool != "" && n.Name() != "" {
				return s.Score(c.ID, NodeID(n.Name()))
			}
			return score, ok
		},
	}}
}

// simpleScorer is a [Custom] that leaves the choice of a target to a [Simple].
type simpleScorer struct {
	Custom
	simple Simple
}

func (s *simpleScorer) Bind(view *placement.View, _ placement.Facts, r *Reservations) Scores {
	return simpleScores{s.bind(view, r), withWorkerNames(s.simple, view)}
}

// simpleScores are the scores of a [Simple] for one pass.
type simpleScores struct {
	customScores
	simple Simple
}

// unknownNodesMax bounds the extra calls of BestAlternative in one choice. Without it, a scorer that keeps naming
// unknown nodes, such as removed ones, would be asked forever.
const unknownNodesMax = 64

// Choose calls BestAlternative until admit accepts the answer, which usually happens at once. After the first
// rejection, it excludes every node that admit rejects, to avoid one call per node in a large cluster.
func (s simpleScores) Choose(chain ChainID, _ NodeID, above placement.Score, admit func(NodeID) bool) (NodeID, float64, bool) {
	c := s.view.Chain(chain)
	if c == nil {
		return "", 0, false
	}
	var exclude []NodeID
	for i := range c.Holders {
		exclude = append(exclude, c.Holders[i].Node)
	}
	for try := range s.view.Nodes.Len() + unknownNodesMax {
		node, value, ok := s.askBestAlternative(chain, exclude)
		score, finite := placement.ScoreOf(value)
		if !ok || slices.Contains(exclude, node) || finite && score <= above {
			break
		}
		if finite && s.view.Node(node) != nil && admit(node) {
			return node, value, true
		}
		if try == 0 {
			s.view.Nodes.Ascend("", func(id NodeID, _ *placement.Node) bool {
				if id != node && c.Holder(id) == nil && !admit(id) {
					exclude = append(exclude, id)
				}
				return true
			})
		}
		exclude = append(exclude, node)
	}
	return "", 0, false
}

// askBestAlternative makes one call of BestAlternative.
func (s simpleScores) askBestAlternative(chain ChainID, exclude []NodeID) (node NodeID, score float64, ok bool) {
	call := scoring.Call{Method: "BestAlternative", Chain: chain}
	s.scorerGuard.Do(call, func() { node, score, ok = s.simple.BestAlternative(chain, slices.Clone(exclude)) })
	if ok {
		checkChoice(s.scorerGuard, s.view, call, node, score)
	}
	return node, score, ok
}
