package scheduler

import (
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file has every call that a pass makes to a user's scorer (docs/internals/rules.md#s37). A call that
// panics gives no answer, and each answer is remembered for the pass.

// builtInName is the name of the built-in scorer, when no user's code is added to it.
const builtInName = "built-in"

// scorerTimePerStage limits the total time of the scorer's calls in one stage. The limit ends a pass early if the
// scorer is slow. Without it, the plan would be outdated, and repairs would wait while the rebalancer examines
// every chain.
const scorerTimePerStage = 250 * time.Millisecond

// isOutOfTime reports whether the scorer's calls have used up scorerTimePerStage in this stage. examined is the
// number of chains that the stage has examined; 0 restarts the measurement.
func (p *pass) isOutOfTime(examined int) bool {
	if p.Watch == nil || p.Work == 0 {
		return false
	}
	if examined == 0 {
		p.scorerTimeBeforeStage = p.Watch.Spent()
	}
	return p.Watch.Spent()-p.scorerTimeBeforeStage >= scorerTimePerStage
}

// whyEvictionsPaused returns why evictions are paused because of the scorer, such as a panic, or "" if they are not.
func (p *pass) whyEvictionsPaused() string {
	if p.Watch == nil {
		return ""
	}
	if f := scoring.Find(p.Watch.Faults(), scoring.FaultPanic); f != nil {
		return f.Example
	}
	return p.Watch.Paused
}

// withdrawEvictions removes the rebalancer's decisions from the plan if the scorer has panicked after they were
// made. The answers that the scorer gave before the panic cannot be trusted either.
func (p *pass) withdrawEvictions() {
	if p.whyEvictionsPaused() == "" {
		return
	}
	p.plan.Decisions = slices.DeleteFunc(p.plan.Decisions, func(d placement.Decision) bool {
		return d.Reason.Name == placement.ReasonBelowFloor ||
			(d.Kind == placement.KindOpenMove && d.Cause == placement.CauseBalance)
	})
}

// answerCache remembers what the scorer has said about pairs of a chain and a node.
type answerCache[T any] map[chainAndNode]T

type chainAndNode struct {
	chain *placement.Chain
	node  *placement.Node
}

// cachedAnswersMax limits the entries of an answerCache, and so the memory of a pass over many nodes.
const cachedAnswersMax = 1 << 18

// get returns the cached answer for a chain and a node. On a miss, it calls ask.
func (a answerCache[T]) get(c *placement.Chain, n *placement.Node, ask func() T) T {
	answer, known := a[chainAndNode{c, n}]
	if !known {
		answer = ask()
		if len(a) >= cachedAnswersMax {
			clear(a)
		}
		a[chainAndNode{c, n}] = answer
	}
	return answer
}

// scoreAnswer is the result of a call of Score.
type scoreAnswer struct {
	score float64
	ok    bool
}

// askScore calls the user's Score function once, and records a fault if the call panics or the score is out of
// range.
func askScore(w *scoring.Watch, chain ChainID, node NodeID, score func() (float64, bool)) (a scoreAnswer) {
	call := scoring.Call{Method: "Score", Chain: chain, Node: node}
	w.Do(call, func() { a.score, a.ok = score() })
	if a.ok {
		checkRange(w, call, a.score)
	}
	return a
}

// checkRange records a fault of the scorer if a score is outside 0 to 1 by more than a rounding error.
func checkRange(w *scoring.Watch, call scoring.Call, score float64) {
	const slack = 1e-6
	if score >= -slack && score <= 1+slack {
		return
	}
	w.Note(scoring.FaultOutOfRange, func(f *scoring.Fault) {
		counts := "no score"
		if s, finite := placement.ScoreOf(score); finite {
			counts = s.String()
		}
		f.Example = fmt.Sprintf("%v returned %.6g, which is not within 0 to 1, and counts as %s", call, score, counts)
	})
}

// checkChoice records a fault if the scorer has chosen an unknown node, or returned a score out of range. It
// reports whether the node exists.
func checkChoice(w *scoring.Watch, v *placement.View, call scoring.Call, node NodeID, score float64) (exists bool) {
	checkRange(w, call, score)
	if v.Node(node) != nil {
		return true
	}
	w.Note(scoring.FaultUnknownNode, func(f *scoring.Fault) {
		f.Example = fmt.Sprintf("%v returned the node %.80q, which does not exist", call, node)
	})
	return false
}

// noAnswerReason is the reason for refusing a node when the user's Refuse function hangs or panics.
const noAnswerReason = "its Refuse does not answer"

// guardedRefuse wraps a user's Refuse function to guard against hangs and panics, and to cache its answers. If the
// function gives no answer, the node keeps its copy, but gets no new one.
func guardedRefuse(w *scoring.Watch, v *placement.View, refuse refuseFunc) refuseFunc {
	if w == nil || refuse == nil {
		return refuse
	}
	known := answerCache[string]{}
	return func(c *placement.Chain, n *placement.Node) string {
		return known.get(c, n, func() (reason string) {
			call := scoring.Call{Method: "Refuse", Chain: c.ID, Node: n.ID}
			silent := w.Silent || slices.Contains(w.Hung, c.ID)
			answered := !silent && w.Do(call, func() { reason = refuse(c, n) })
			if answered || c.Holder(n.ID) != nil {
				return reason
			}
			if v.Missing(c) > 0 {
				w.Note(scoring.FaultNoRefusal, func(f *scoring.Fault) {
					lacks := "a copy"
					if c.Spec.Pool != "" {
						lacks = "an owner"
					}
					f.Example = fmt.Sprintf("chain %s lacks %s, but %v gives no answer", c.ID, lacks, call)
				})
			}
			return noAnswerReason
		})
	}
}

// withGuard returns a copy of the scorer for one pass, whose functions are guarded against hangs and panics.
func (c *Custom) withGuard(w *scoring.Watch, v *placement.View) *Custom {
	out := &Custom{Name: c.Name, Refuse: guardedRefuse(w, v, c.Refuse)}
	if c.Score != nil {
		known := answerCache[scoreAnswer]{}
		out.Score = func(chain *placement.Chain, n *placement.Node) (float64, bool) {
			a := known.get(chain, n, func() scoreAnswer {
				return askScore(w, chain.ID, n.ID, func() (float64, bool) { return c.Score(chain, n) })
			})
			return a.score, a.ok
		}
	}
	if c.Explain != nil {
		out.Explain = func(chain *placement.Chain, n *placement.Node) (words string) {
			w.Do(scoring.Call{Method: "Explain", Chain: chain.ID, Node: n.ID}, func() { words = c.Explain(chain, n) })
			return words
		}
	}
	return out
}

// bindScorer returns the scores of the pass, or nil if the scorer panics.
func (p *pass) bindScorer() (scores Scores) {
	p.Watch.Do(scoring.Call{Method: "Bind"}, func() { scores = p.Scorer.Bind(p.view, p.Facts, p.reservations) })
	switch scores.(type) {
	case nil, customScores, simpleScores:
		return scores
	}
	if p.Watch == nil || goalScoresOf(scores) != nil { // the built-in scorer guards the user's code itself
		return scores
	}
	return &guardedScores{Scores: scores, p: p, scoreCache: answerCache[scoreAnswer]{}}
}

// guardedScores wraps a user's [Scores], so that Input.Watch guards each call against hangs and panics.
type guardedScores struct {
	Scores
	p                   *pass
	scoreCache          answerCache[scoreAnswer]
	reservationsVersion int // the Reservations.Version for which the cached scores are valid
}

func (s *guardedScores) Score(chain ChainID, node NodeID) (float64, bool) {
	if version := s.p.reservations.Version(); version != s.reservationsVersion {
		clear(s.scoreCache)
		s.reservationsVersion = version
	}
	a := s.scoreCache.get(s.p.view.Chain(chain), s.p.view.Node(node), func() scoreAnswer {
		return askScore(s.p.Watch, chain, node, func() (float64, bool) { return s.Scores.Score(chain, node) })
	})
	return a.score, a.ok
}

func (s *guardedScores) Choose(
	chain ChainID, victim NodeID, above placement.Score, admit func(NodeID) bool,
) (node NodeID, score float64, ok bool) {
	call := scoring.Call{Method: "Choose", Chain: chain}
	s.p.Watch.Do(call, func() { node, score, ok = s.Scores.Choose(chain, victim, above, admit) })
	return node, score, ok && checkChoice(s.p.Watch, s.p.view, call, node, score)
}

func (s *guardedScores) Worse(chain ChainID, a, b NodeID) (worse bool) {
	s.p.Watch.Do(scoring.Call{Method: "Worse", Chain: chain}, func() { worse = s.Scores.Worse(chain, a, b) })
	return worse
}

func (s *guardedScores) Axes(chain ChainID, node NodeID) (components []Axis, limiting string) {
	call := scoring.Call{Method: "Axes", Chain: chain, Node: node}
	s.p.Watch.Do(call, func() { components, limiting = s.Scores.Axes(chain, node) })
	return components, limiting
}

func (s *guardedScores) Movable(class *Class, node NodeID) (movable bool) {
	s.p.Watch.Do(scoring.Call{Method: "Movable", Node: node}, func() { movable = s.Scores.Movable(class, node) })
	return movable
}

// explainFaults adds the scorer's faults, such as panics and scores out of range, to an explanation. If there is no
// decision, the text begins with the first fault.
func (p *pass) explainFaults(e *Explanation) {
	for i, f := range p.Watch.Faults() {
		text := "the scorer's " + f.Example
		if f.Kind == scoring.FaultNoRefusal {
			text = f.Example
		}
		e.Gates = append(e.Gates, Gate{Name: GateScorer, Value: f.Kind, Limit: "useful answers", Text: text})
		if i == 0 && e.Decision == nil {
			e.Text = text + "; " + e.Text
			e.WouldChange = append([]string{"the scorer gives useful answers"}, e.WouldChange...)
		}
	}
}
