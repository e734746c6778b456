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
	slot     atomic.Pointer[installed]
	installs atomic.Uint64
}

// installed wraps the interface, so that it can be swapped atomically.
type installed struct{ scorer PlacementScorer }

// Install replaces the active scorer and returns the previous one, or nil. With a nil
// scorer, balance does nothing.
func (r *Registry) Install(scorer PlacementScorer) (prior PlacementScorer) {
	var next *installed
	if scorer != nil {
		next = &installed{scorer}
	}
	old := r.slot.Swap(next)
	r.installs.Add(1)
	if old != nil {
		return old.scorer
	}
	return nil
}

// Installs returns how often Install has been called. Callers use it to detect a new
// scorer.
func (r *Registry) Installs() uint64 { return r.installs.Load() }

// Current returns the active scorer, or nil.
func (r *Registry) Current() PlacementScorer {
	if in := r.slot.Load(); in != nil {
		return in.scorer
	}
	return nil
}

// Name returns the name of the active scorer, cut to 100 characters: that of its method Name, if it has
// one, or of its [Traits], or else of its type. It returns "none" if no scorer is installed.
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
func (r *Registry) Steady() bool { return isSteady(r.Current()) }

// HasScorer reports whether a scorer is installed.
func (r *Registry) HasScorer() bool { return r.slot.Load() != nil }
