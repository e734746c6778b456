package guard

import (
	"context"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// nameTime is how long a user's scorer may take to tell its name.
const nameTime = 200 * time.Millisecond

// Namer reads the name of the installed scorer, for which it must call code of the user. The zero value is ready
// to use.
type Namer struct {
	guard Guard
	last  atomic.Pointer[string]
}

// Name is [scheduler.Registry.Name]. If the scorer does not answer, it returns the name that it has read last, or "".
func (n *Namer) Name(r *scheduler.Registry) string {
	in := scheduler.Input{Watch: &scoring.Watch{Install: r.Installs()}, Scorer: r.Current()}
	if !Needed(in.Scorer) {
		return nameOf(in.Scorer)
	}
	_ = n.guard.Try(context.Background(), in, Patience{Total: nameTime}, func(in scheduler.Input) {
		n.last.Store(new(in.Scorer.Traits().Name))
	})
	if last := n.last.Load(); last != nil {
		return *last
	}
	return ""
}

// nameOf returns the name that a registry gives s.
func nameOf(s scheduler.PlacementScorer) string {
	var r scheduler.Registry
	r.Install(s)
	return r.Name()
}

// described is a scorer whose traits have been read once, because they are code of the user, too.
type described struct {
	scheduler.PlacementScorer
	traits  scheduler.Traits
	install uint64
}

func (d *described) read() {
	d.traits = d.PlacementScorer.Traits()
	d.traits.Name = nameOf(d.PlacementScorer)
}

// Traits implements [scheduler.PlacementScorer].
func (d *described) Traits() scheduler.Traits { return d.traits }
