package scheduler

import (
	"cmp"
	"fmt"
	"strings"
	"sync/atomic"
)

// Registry holds the active scorer. It can be replaced at run time; each pass uses the one
// that [Registry.Current] returned at its start. The zero value is empty and ready to use.
type Registry struct {
	active       atomic.Pointer[installedScorer]
	installCount atomic.Uint64
}

// installedScorer wraps the interface, so that it can be swapped atomically.
type installedScorer struct{ scorer PlacementScorer }

// Install replaces the active scorer and returns the previous one, or nil. With a nil
// scorer, balance does nothing.
func (r *Registry) Install(scorer PlacementScorer) (prior PlacementScorer) {
	var next *installedScorer
	if scorer != nil {
		next = &installedScorer{scorer}
	}
	old := r.active.Swap(next)
	r.installCount.Add(1)
	if old != nil {
		return old.scorer
	}
	return nil
}

// Installs returns how often Install has been called. Callers use it to detect a new
// scorer.
func (r *Registry) Installs() uint64 { return r.installCount.Load() }

// Current returns the active scorer, or nil.
func (r *Registry) Current() PlacementScorer {
	if in := r.active.Load(); in != nil {
		return in.scorer
	}
	return nil
}

// Name returns the name of the active scorer, cut to 100 characters, or "none" if no scorer is installed. It tries
// the scorer's Name method, then its [Traits], and then the name of its type.
func (r *Registry) Name() string {
	s := r.Current()
	if s == nil {
		return "none"
	}
	return fmt.Sprintf("%.100s", nameOf(s, s.Traits().Name))
}

func nameOf(scorer any, given string) string {
	if named, ok := scorer.(interface{ Name() string }); ok {
		given = cmp.Or(named.Name(), given)
	}
	return cmp.Or(given, strings.TrimPrefix(fmt.Sprintf("%T", scorer), "*"))
}

// Steady reports whether the scores of the active scorer change only with the input of a
// pass.
func (r *Registry) Steady() bool { return hasSteadyScores(r.Current()) }

// HasScorer reports whether a scorer is installed.
func (r *Registry) HasScorer() bool { return r.active.Load() != nil }
