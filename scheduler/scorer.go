package scheduler

import (
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// PlacementScorer scores nodes for chains.
//
// To write a scorer, implement [Simple] or fill in a [Custom]. Implement this interface only
// if scores depend on the whole state, like those of package scorer.
//
// A wrapper around the [Scores] of the built-in scorer silently loses swaps, and the moves that make room, because
// it hides the methods that find them. To add a score to the built-in scorer, use scorer.With.
type PlacementScorer interface {
	// Bind returns the scores for one pass. view shows the state as planned: its usages and
	// open moves change as the pass makes decisions, and r.Version advances.
	Bind(view *placement.View, facts placement.Facts, r *Reservations) Scores
	// Traits returns what the planner must know about the scorer.
	Traits() Traits
}

// Traits describes a scorer.
type Traits struct {
	// Refuse returns why node must not hold chain, or "" if it may. Refused nodes get no
	// copies, and copies on them are moved away with cause constraint. Refuse may depend
	// only on committed state (docs/internals/rules.md#s9). nil refuses nothing. With a Refuse
	// function, each pass examines every chain.
	Refuse refuseFunc
	// Volatile says that scores may change without a change of the pass's input. The leader
	// then runs a pass every tick.
	Volatile bool
	// Name is optional, and identifies the scorer and its version, such as "latency-v2". Scorers are not
	// replicated, so the cluster reports voters whose scorers have different names.
	Name string
	// Averages says that the view and the reservations of a pass have the slow averages of measured loads
	// in place of the latest ones. See [placement.View.Averages].
	Averages bool
}

type refuseFunc = func(chain *placement.Chain, node *placement.Node) (reason string)

// Scores are the scores of one pass. A score is in [0,1], and is rounded to millionths; finite scores outside are
// clamped. NaN and ±Inf mean that the node has no score. The cluster reports any score outside [0,1], finite or
// not, as a fault of the scorer.
type Scores interface {
	// Score returns how good node is, or would be, for chain. ok is false if the node has
	// no score; the rebalancer never moves a copy off such a node.
	Score(chain placement.ChainID, node placement.NodeID) (score float64, ok bool)
	// Choose returns the best node that admit accepts. Each node is scored as if the victim's copy had moved there;
	// the victim is "" for a new copy. The parameter above is the score to beat, and [placement.NoScore] accepts any
	// score. ok is false if no node qualifies.
	Choose(chain placement.ChainID, victim placement.NodeID, above placement.Score, admit func(placement.NodeID) bool) (node placement.NodeID, score float64, ok bool)
	// Worse breaks a tie between two holders with the same score: it reports whether the first holder's copy should
	// move. If neither holder is worse, the copy on the lower node id moves.
	Worse(chain placement.ChainID, a, b placement.NodeID) bool
	// Axes returns the components of a score in a fixed order, and the name of the one that
	// limits it ("" = none).
	Axes(chain placement.ChainID, node placement.NodeID) (components []Axis, limiting string)
	// Movable reports whether the rebalancer might move a copy of that class off node. If not, the rebalancer skips
	// these copies, so a false result must be certain. The result may depend on nodes, telemetry, configuration and
	// reservations, but not on a single chain.
	Movable(class *Class, node placement.NodeID) bool
}

// Axis is one component of a score, such as load or health.
type Axis struct {
	Name  string
	Value float64 // 0..1
	Input string  // what the value was computed from, for display
}

// Names of the score components that the planner knows. CustomAxis is the score of a [Custom] scorer.
const (
	CustomAxis = "custom"
	LoadAxis   = "load"
)

// Custom is a scorer made of the user's own functions. All fields are optional.
//
// Without another scorer, it replaces the built-in scorer: copies go to the nodes with
// the highest scores, and among these to the least loaded. To keep balancing load, space,
// health and zones as well, combine it with the built-in scorer, see scorer.With.
//
// In a pool that the scorer places, each node stands for a worker, and has its zone and labels.
// [placement.Node.Name] returns the worker's name, and the chain's Spec.Pool is set.
//
// The functions may be called concurrently, and must not change their arguments.
type Custom struct {
	// Score returns how good node is for chain, from 0 to 1. A copy on a node that scores
	// below the floor (by default 0.5) moves if another node scores higher by more than the
	// gap (by default 0.2). If ok is false, the node has no score.
	Score func(chain *placement.Chain, node *placement.Node) (score float64, ok bool)
	// Refuse returns why node must not hold chain, or "" if it may; see [Traits]. If labels
	// are enough, use the chain's "require" instead.
	Refuse func(chain *placement.Chain, node *placement.Node) (reason string)
	// Explain returns what the score was computed from, in a few words. They appear in
	// explanations and in the reasons of moves.
	Explain func(chain *placement.Chain, node *placement.Node) string
	// Name identifies the scorer; see [Traits].
	Name string
}

// Bind implements [PlacementScorer].
func (c *Custom) Bind(view *placement.View, _ placement.Facts, r *Reservations) Scores {
	return c.bind(view, r)
}

func (c *Custom) bind(view *placement.View, r *Reservations) customScores {
	var watch *scoring.Watch
	if r != nil { // tests of scorers may pass nil
		watch = r.scorerGuard
	}
	return customScores{c.withGuard(watch, view), view, r, watch}
}

// Traits implements [PlacementScorer].
func (c *Custom) Traits() Traits { return Traits{Refuse: c.Refuse, Volatile: true, Name: c.Name} }

// customScores are the scores of a [Custom] for one pass.
type customScores struct {
	*Custom
	view         *placement.View
	reservations *Reservations
	scorerGuard  *scoring.Watch
}

// Functions returns the user's functions, wrapped to cache scores and to guard against panics. Package scorer calls
// it.
func (s customScores) Functions() *Custom { return s.Custom }

func (s customScores) Score(chain placement.ChainID, node placement.NodeID) (float64, bool) {
	c, n := s.view.Chain(chain), s.view.Node(node)
	if c == nil || n == nil || s.Custom.Score == nil {
		return 0, false
	}
	return s.Custom.Score(c, n)
}

// Choose returns the node with the highest score, then the least load, then the lowest id.
func (s customScores) Choose(chain placement.ChainID, _ placement.NodeID, above placement.Score, admit func(placement.NodeID) bool) (best placement.NodeID, exact float64, found bool) {
	highest := above
	s.view.Nodes.Ascend("", func(id placement.NodeID, _ *placement.Node) bool {
		value, ok := s.Score(chain, id)
		score, finite := placement.ScoreOf(value)
		if !ok || !finite || score < highest ||
			score == highest && (!found || s.reservations.Load(id) >= s.reservations.Load(best)) || !admit(id) {
			return true
		}
		best, exact, highest, found = id, value, score, true
		return true
	})
	return best, exact, found
}

func (customScores) Worse(placement.ChainID, placement.NodeID, placement.NodeID) bool { return false }

func (s customScores) Axes(chain placement.ChainID, node placement.NodeID) ([]Axis, string) {
	c, n := s.view.Chain(chain), s.view.Node(node)
	if c == nil || n == nil {
		return nil, ""
	}
	value, ok := s.Score(chain, node)
	score, finite := placement.ScoreOf(value)
	if !ok || !finite {
		return nil, ""
	}
	component, limiting := Axis{Name: CustomAxis, Value: score.Float()}, ""
	if s.Explain != nil {
		component.Input, limiting = s.Explain(c, n), CustomAxis
	}
	return []Axis{component}, limiting
}

// Movable returns true, because custom scores depend on the chain.
func (customScores) Movable(*Class, placement.NodeID) bool { return true }
