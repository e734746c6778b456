package server

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	scorerguard "github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// scorerTime is how long a user's scorer may take for a request that has no time limit of its own.
const scorerTime = 10 * time.Second

// withScorer does work with the scheduler's input for v. If a user's scorer hangs, it does the work again without
// that scorer's scores (docs/internals/rules.md#s37).
func (s *Server) withScorer(ctx context.Context, v *fsm.View, work scorerguard.Work) {
	in := s.cfg.Decider.DecideInput(v)
	_ = s.guard.Run(ctx, in, scorerguard.Patience{Call: scorerguard.LateAfter, Total: scorerTime}, work) // work sees why
}

// forecastWithScorer is withScorer for work that ends by itself when its time is up. It returns a warning if the
// scorer has given no answers, or useless ones.
func (s *Server) forecastWithScorer(ctx context.Context, v *fsm.View, work scorerguard.Work) (warning string) {
	var faults []scoring.Fault
	patience := scorerguard.Patience{Call: scorerguard.LateAfter}
	trouble := s.guard.Run(ctx, s.cfg.Decider.DecideInput(v), patience, func(in scheduler.Input) {
		work(in)
		faults = in.Watch.Faults()
	})
	switch {
	case trouble != nil:
		return "the forecast has no evictions, and places copies without the scorer: " + trouble.Error()
	case scoring.Find(faults, scoring.FaultPanic) != nil:
		return "the forecast has no evictions after a panic: " + scoring.Find(faults, scoring.FaultPanic).Example
	case len(faults) > 0:
		return "the scorer has given useless answers: " + faults[0].Example
	}
	return ""
}

// scorerReport returns what the leader has found wrong with its scorer.
func (s *Server) scorerReport() scoring.Report {
	if s.cfg.Inspector == nil {
		return scoring.Report{}
	}
	return s.cfg.Inspector.ScorerReport()
}

// explainWithScorer is withScorer for an explanation, which also knows whether the leader's evictions pause.
func (s *Server) explainWithScorer(ctx context.Context, v *fsm.View, work scorerguard.Work) {
	paused := s.scorerReport().Paused
	s.withScorer(ctx, v, func(in scheduler.Input) {
		if in.Watch != nil && in.Watch.Paused == "" {
			in.Watch.Paused = paused
		}
		work(in)
	})
}

func (s *Server) scorerFaults() []api.ScorerFault {
	var out []api.ScorerFault
	for _, f := range s.scorerReport().Faults {
		out = append(out, api.ScorerFault{Kind: f.Kind, Count: f.Count, Example: f.Example})
	}
	return out
}
