package agent

import (
	"cmp"
	"context"
	"fmt"
	"sync"
	"time"
)

// How long an agent may take to stop, after its service has had its time. Both are longer than the
// node's own limits, because the node's error names the part that hangs.
const (
	stopTimeout       = 20 * time.Second
	failedStopTimeout = 5 * time.Second
)

// runBounded calls run, and gives up waiting for it if it takes too long to stop. A call into a disk
// that hangs cannot be interrupted, and giving up is as safe as a crash.
func (a *Agent) runBounded(ctx context.Context) error {
	ended := make(chan error, 1)
	go func() { ended <- a.run(ctx) }()
	var failure error
	select {
	case err := <-ended:
		return err
	case failure = <-a.stopping:
	}
	limit := stopTimeout
	if failure != nil {
		limit = failedStopTimeout
	}
	select {
	case err := <-ended:
		return err
	case <-time.After(limit):
	}
	a.Kill()
	stuck := fmt.Errorf("the agent has not stopped after %v: check the disks of its data and content directories", limit)
	a.log.Error("giving up an orderly stop", "error", stuck)
	return cmp.Or(failure, stuck)
}

// beginStop starts the time limit of the stop. failure is nil if the stop was requested.
func (a *Agent) beginStop(failure error) {
	select {
	case a.stopping <- failure:
	default: // it has begun already
	}
}

// drain waits for the requests of clients, and for other nodes that are storing or
// reading content here.
func (r *running) drain() {
	var both sync.WaitGroup
	if r.pulls != nil {
		both.Go(func() { r.pulls.drain(r.agent.killed, drainTimeout) })
	}
	r.own.drain(r.agent.killed, drainTimeout)
	both.Wait()
}
