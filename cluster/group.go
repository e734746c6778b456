package cluster

import (
	"context"
	"fmt"
	"slices"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
)

// group runs the parts of a node. They start in the order in which they are added and
// stop in the reverse order. It is not safe for concurrent use.
type group struct {
	log    hclog.Logger
	stops  []stopper
	failed chan error      // error of the first part that failed
	all    context.Context // parent of the contexts of all parts
	cancel context.CancelFunc
}

type stopper struct {
	name string
	stop func()
}

func newGroup(log hclog.Logger) *group {
	g := &group{log: log, failed: make(chan error, 1)}
	g.all, g.cancel = context.WithCancel(beat.Start(context.Background()))
	return g
}

// addCloser adds an open resource and the function that closes it.
func (g *group) addCloser(name string, stop func()) {
	g.stops = append(g.stops, stopper{name, stop})
}

// run starts a part, which runs until it is stopped. If it returns an error before that,
// the node ends.
func (g *group) run(name string, part func(context.Context) error) {
	ctx, cancel := context.WithCancel(g.all)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := part(ctx); err != nil && ctx.Err() == nil {
			select {
			case g.failed <- fmt.Errorf("%s: %w", name, err):
			default: // another part failed first
			}
		}
	}()
	g.addCloser(name, func() {
		cancel()
		<-done
	})
}

// stop stops all parts and waits until they have ended, but not longer than limit: a part may wait for a
// disk that never answers. Then it cancels the remaining parts at once and returns an error. Their
// resources are still closed in order if the stuck part ever ends, so the data directory stays locked for
// as long as something may write to it.
func (g *group) stop(limit time.Duration) error {
	stops := g.stops
	g.stops = nil
	var stopping atomic.Pointer[string]
	stopping.Store(new("the node"))
	done := make(chan struct{})
	go func() {
		defer close(done)
		for _, s := range slices.Backward(stops) {
			g.log.Debug("stopping", "part", s.name)
			stopping.Store(&s.name)
			s.stop()
		}
	}()
	defer g.cancel()
	select {
	case <-done:
		return nil
	case <-time.After(limit):
		return fmt.Errorf("%q has not stopped after %v: check the disk", *stopping.Load(), limit)
	}
}
