package leases

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/pools/assign"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// unstartedFor is how soon after its grant a chain may be handed on without having been started.
const unstartedFor = time.Second

// hasTrials reports whether all servers pass on what trials need (docs/internals/rules.md#w21).
// Until they do, a chain with a bad key is not deleted.
func (s *steward) hasTrials() bool { return s.view.FeatureLevel >= feature.Steady }

// tryOut judges the release of a chain that may never have worked.
//
// The history does not say whether a process has listened. So a new leader keeps each chain that was given up or
// handed over before its election. "holdfast chain delete" removes such a chain, and so does a release as idle.
func (s *steward) tryOut(x *session, o *placement.Owner, asked *sessions.Sync, idle bool) assign.Finding {
	v, c := &s.view.View, s.view.Chain(o.Chain)
	if c == nil || c.Key == "" || o.Yielding == placement.YieldDeleted || !s.hasTrials() {
		return assign.NoTrial
	}
	chooser := s.chooser(x.pool)
	yields := o.Yielding != "" || x.stopping
	failed := asked.Failure != "" && !yields
	worked, said := asked.Worked[o.Token]
	switch lasted := s.now.Sub(o.Since); {
	case said:
	case o.Since < max(s.began, s.steady): // the cluster's clock has stood still since, for an unknown time
		worked = true
	case asked.Failure != "":
		worked = lasted >= assign.SteadyAfter
	default:
		worked = !yields || lasted >= unstartedFor
	}
	if worked || idle {
		if !failed && (idle || said) {
			chooser.Worked(v, c.ID, s.now)
		}
		return assign.NoTrial
	}
	if !failed && !yields {
		return assign.NoTrial // it names no failure, so the usual rules judge the worker
	}
	// A first use takes three revisions in a row: for the token, for its record, and for the chain's generation.
	// After any other grant, the third is the chain's revision, which leaves the generation alone.
	first := uint64(c.Generation) == o.Token+2
	return chooser.Attempted(v, o, assign.Attempt{Failed: failed, Why: asked.Failure, First: first}, s.now)
}

// isBlameless reports whether bad keys explain all chains on demand that have not started on a worker.
func (s *steward) isBlameless(x *session) bool {
	p := s.view.Pool(x.pool.id)
	return p != nil && p.OnDemand && s.hasTrials() && s.index.Pool(p.ID).Blameless(&s.view.View, x.id, s.now)
}
