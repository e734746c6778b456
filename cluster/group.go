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

// partGroup runs the parts of a node. They start in the order in which they are added and
// stop in the reverse order. It is not safe for concurrent use.
type partGroup struct {
	log        hclog.Logger
	stoppers   []partStopper
	firstError chan error      // error of the first part that failed
	parentCtx  context.Context // parent of the contexts of all parts
	cancel     context.CancelFunc
}

type partStopper struct {
	name string
	stop func()
}

func newPartGroup(log hclog.Logger) *partGroup {
	g := &partGroup{log: log, firstError: make(chan error, 1)}
	g.parentCtx, g.cancel = context.WithCancel(beat.Start(context.Background()))
	return g
}

// addCloser adds an open resource and the function that closes it.
func (g *partGroup) addCloser(name string, stop func()) {
	g.stoppers = append(g.stoppers, partStopper{name, stop})
}

// run starts a part, which runs until it is stopped. If it returns an error before that,
// the node ends.
func (g *partGroup) run(name string, part func(context.Context) error) {
	ctx, cancel := context.WithCancel(g.parentCtx)
	done := make(chan struct{})
	go func() {
		defer close(done)
		if err := part(ctx); err != nil && ctx.Err() == nil {
			select {
			case g.firstError <- fmt.Errorf("%s: %w", name, err):
			default: // another part failed first
			}
		}
	}()
	g.addCloser(name, func() {
		cancel()
		<-done
	})
}

// stop stops the parts in reverse order, and waits for them up to the time limit. A part can get stuck on a
// disk that never answers. In that case, stop cancels all remaining parts and returns an error.
//
// The remaining resources are closed only if the stuck part ends later. So the data directory stays locked
// while anything may still write to it.
func (g *partGroup) stop(limit time.Duration) error {
	stops := g.stoppers
	g.stoppers = nil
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
