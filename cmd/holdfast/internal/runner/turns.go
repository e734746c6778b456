package runner

import (
	"context"
	"fmt"
	"os"
	"runtime"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// Times of the wait for an idle processor.
const (
	busyEvery = 20 * time.Millisecond
	busyMax   = 3 * time.Second // on a machine that other programs keep busy, starts must go on
)

// awaitTurn waits until a time, and for a place in s.starting. It returns false, and takes no place,
// if the chain must be given back first. g is nil without a listener.
//
// A worker may get all chains of another at once. Those without a request queue up one at a time, so a caller
// waits for at most one of them.
func (s *service) awaitTurn(ctx context.Context, o holder.Ownership, g *gate, at time.Duration) bool {
	pause := time.NewTimer(at - s.now())
	defer pause.Stop()
	queued := false
	defer func() {
		if queued {
			<-s.unwanted
		}
	}()
	var wanted, unwanted, turn chan struct{} // each is set while it is waited for
	for {
		select {
		case <-pause.C:
			if g != nil {
				wanted = g.wanted
				unwanted = s.unwanted
				continue
			}
		case <-wanted:
		case unwanted <- struct{}{}:
			queued = true
		case turn <- struct{}{}:
			return true
		case <-o.Yield:
			return false
		case <-ctx.Done():
			return false
		case <-s.trees.gone:
			return false
		}
		wanted = nil
		unwanted = nil
		turn = s.starting
	}
}

// awaitIdleProcessor returns when one is idle, or ctx ends. A server needs most of its processor time before it
// listens. If all started at once, none would listen in time, and no renewal would get through.
func (s *service) awaitIdleProcessor(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, s.busyMax)
	defer cancel()
	for s.busy() {
		if sleep.For(ctx, busyEvery) != nil {
			return
		}
	}
}

// processorsBusy reports whether each processor has a thread to run, besides the caller's.
func processorsBusy() bool {
	text, err := os.ReadFile("/proc/loadavg")
	if err != nil {
		return false
	}
	var average float64
	var runnable int
	_, err = fmt.Sscanf(string(text), "%f %f %f %d/", &average, &average, &average, &runnable)
	return err == nil && runnable > runtime.NumCPU()
}
