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

// builtIn is the name of the scorer that has no code of users.
const builtIn = "built-in"

// stageTime is how long the scorer's calls may take in one stage. With a slow scorer, a pass then ends early, so
// its plan is not outdated, and the next repair does not wait for a whole round of the rebalancer.
const stageTime = 250 * time.Millisecond

// overtime reports whether the stage has used up its time. examined is how many chains it has examined.
func (p *pass) overtime(examined int) bool {
	if p.Watch == nil || p.Work == 0 {
		return false
	}
	if examined == 0 {
		p.stageBegan = p.Watch.Spent()
	}
	return p.Watch.Spent()-p.stageBegan >= stageTime
}

// paused returns why nothing may be evicted, or "".
func (p *pass) paused() string {
	if p.Watch == nil {
		return ""
	}
	if f := scoring.Find(p.Watch.Faults(), scoring.FaultPanic); f != nil {
		return f.Example
	}
	return p.Watch.Paused
}

// withdrawEvictions removes the rebalancer's decisions from the plan if the scorer has panicked after they were
// made. Its earlier answers may be as wrong.
func (p *pass) withdrawEvictions() {
	if p.paused() == "" {
		return
	}
	p.plan.Decisions = slices.DeleteFunc(p.plan.Decisions, func(d placement.Decision) bool {
		return d.Reason.Name == placement.ReasonBelowFloor ||
			(d.Kind == placement.KindOpenMove && d.Cause == placement.CauseBalance)
	})
}

// answers remembers what the scorer has said about pairs of a chain and a node.
type answers[T any] map[pair]T

type pair struct {
	chain *placement.Chain
	node  *placement.Node
}

// answersMax limits the memory of a pass over many nodes.
const answersMax = 1 << 18

// get returns the answer about c and n. It calls ask only the first time.
func (a answers[T]) get(c *placement.Chain, n *placement.Node, ask func() T) T {
	answer, known := a[pair{c, n}]
	if !known {
		answer = ask()
		if len(a) >= answersMax {
			clear(a)
		}
		a[pair{c, n}] = answer
	}
	return answer
}

// answer is the result of a call of Score.
type answer struct {
	score float64
	ok    bool
}

// askScore makes one call of Score.
func askScore(w *scoring.Watch, chain ChainID, node NodeID, score func() (float64, bool)) (a answer) {
	call := scoring.Call{Method: "Score", Chain: chain, Node: node}
	w.Do(call, func() { a.score, a.ok = score() })
	if a.ok {
		checkRange(w, call, a.score)
	}
	return a
}

// checkRange notes a score that is not within 0 to 1, beyond an error of rounding.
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

// checkChoice notes a choice that is useless, and reports whether its node exists.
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

// noAnswer is the refusal of a node about which Refuse gives no answer.
const noAnswer = "its Refuse does not answer"

// watchedRefuse returns refuse, called through w. Without an answer, a node keeps its copy, and gets no new one.
func watchedRefuse(w *scoring.Watch, v *placement.View, refuse refuseFunc) refuseFunc {
	if w == nil || refuse == nil {
		return refuse
	}
	known := answers[string]{}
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
			return noAnswer
		})
	}
}

// watched returns c for one pass, with its functions called through w.
func (c *Custom) watched(w *scoring.Watch, v *placement.View) *Custom {
	out := &Custom{Name: c.Name, Refuse: watchedRefuse(w, v, c.Refuse)}
	if c.Score != nil {
		known := answers[answer]{}
		out.Score = func(chain *placement.Chain, n *placement.Node) (float64, bool) {
			a := known.get(chain, n, func() answer {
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

// bind returns the scores of the pass, or nil if the scorer panics.
func (p *pass) bind() (scores Scores) {
	p.Watch.Do(scoring.Call{Method: "Bind"}, func() { scores = p.Scorer.Bind(p.view, p.Facts, p.r) })
	switch scores.(type) {
	case nil, customScores, simpleScores:
		return scores
	}
	if p.Watch == nil || rankerOf(scores) != nil { // these are ours, and call the user's code through a Custom
		return scores
	}
	return &watchedScores{Scores: scores, p: p, known: answers[answer]{}}
}

// watchedScores calls the [Scores] of a user through the watch of a pass.
type watchedScores struct {
	Scores
	p       *pass
	known   answers[answer]
	version int // of the reservations, on which these scores may depend
}

func (s *watchedScores) Score(chain ChainID, node NodeID) (float64, bool) {
	if version := s.p.r.Version(); version != s.version {
		clear(s.known)
		s.version = version
	}
	a := s.known.get(s.p.view.Chain(chain), s.p.view.Node(node), func() answer {
		return askScore(s.p.Watch, chain, node, func() (float64, bool) { return s.Scores.Score(chain, node) })
	})
	return a.score, a.ok
}

func (s *watchedScores) Choose(
	chain ChainID, victim NodeID, above placement.Score, admit func(NodeID) bool,
) (node NodeID, score float64, ok bool) {
	call := scoring.Call{Method: "Choose", Chain: chain}
	s.p.Watch.Do(call, func() { node, score, ok = s.Scores.Choose(chain, victim, above, admit) })
	return node, score, ok && checkChoice(s.p.Watch, s.p.view, call, node, score)
}

func (s *watchedScores) Worse(chain ChainID, a, b NodeID) (worse bool) {
	s.p.Watch.Do(scoring.Call{Method: "Worse", Chain: chain}, func() { worse = s.Scores.Worse(chain, a, b) })
	return worse
}

func (s *watchedScores) Axes(chain ChainID, node NodeID) (axes []Axis, limiting string) {
	call := scoring.Call{Method: "Axes", Chain: chain, Node: node}
	s.p.Watch.Do(call, func() { axes, limiting = s.Scores.Axes(chain, node) })
	return axes, limiting
}

func (s *watchedScores) Movable(class *Class, node NodeID) (movable bool) {
	s.p.Watch.Do(scoring.Call{Method: "Movable", Node: node}, func() { movable = s.Scores.Movable(class, node) })
	return movable
}

// explainFaults adds the useless answers of the scorer to an explanation. If nothing would be done, the first one
// is the reason.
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
