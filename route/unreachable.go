package route

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// When a directory reports a worker to which it cannot connect.
const (
	// A refusal during a hand-over is no reason, and neither is one now and then.
	unreachableAfter    = 5 * time.Second
	unreachableFailures = 3
	// reportEvery is for one worker. The cluster forgets a report that is not repeated.
	reportEvery = placement.UnreachableFor / 3
	// reportPause is between any two reports, so that a caller that is cut off from all workers does not
	// flood the servers.
	reportPause   = time.Second
	reportTimeout = 10 * time.Second
)

// unreachable are the workers to which the last connections have failed.
type unreachable struct {
	mu       sync.Mutex
	byWorker map[string]*outage
	some     atomic.Bool   // byWorker is not empty
	wake     chan struct{} // there may be something to report; capacity 1
}

// outage is a series of failed connections to one worker.
type outage struct {
	first, last time.Time
	failures    int
	cause       string    // of the last one
	reported    time.Time // zero: not yet
	over        bool      // a connection has succeeded, and the report is to be withdrawn
}

// note records the result of an attempt. A request that broke after it was sent says nothing.
func (u *unreachable) note(worker string, err error) {
	op, _ := errors.AsType[*net.OpError](err)
	refused := op != nil && op.Op == "dial" && !errors.Is(err, context.Canceled)
	if !refused && (err != nil || !u.some.Load()) {
		return
	}
	u.mu.Lock()
	defer u.mu.Unlock()
	o := u.byWorker[worker]
	switch {
	case refused:
		u.failed(worker, op)
	case o == nil || o.over:
		return
	default:
		o.over = true
	}
	chans.Signal(u.wake)
}

// failed requires mu.
func (u *unreachable) failed(worker string, op *net.OpError) {
	now := time.Now()
	o := u.byWorker[worker]
	if o == nil {
		o = &outage{first: now}
		u.byWorker[worker] = o
		u.some.Store(true)
	} else if o.over || now.Sub(o.last) > placement.UnreachableFor {
		*o = outage{first: now, reported: o.reported}
	}
	o.last = now
	o.failures++
	o.cause = op.Error()
}

// due reports whether the cluster should be told of the outage, or of its end.
func (o *outage) due(now time.Time) bool {
	if o.over {
		return true
	}
	lasts := o.failures >= unreachableFailures && o.last.Sub(o.first) >= unreachableAfter
	return lasts && o.last.After(o.reported) && now.Sub(o.reported) >= reportEvery
}

// next returns the worker whose report is most overdue, or "", and forgets the outages that have ended. With
// cause "", the report is to be withdrawn.
func (u *unreachable) next() (worker, cause string) {
	u.mu.Lock()
	defer u.mu.Unlock()
	now := time.Now()
	var oldest *outage
	for id, o := range u.byWorker {
		switch {
		case (o.over && o.reported.IsZero()) || now.Sub(o.last) > placement.UnreachableFor:
			delete(u.byWorker, id)
		case o.due(now) && (oldest == nil || o.reported.Before(oldest.reported)):
			worker = id
			oldest = o
		}
	}
	switch {
	case oldest == nil:
	case oldest.over:
		delete(u.byWorker, worker)
	default:
		oldest.reported = now
		cause = oldest.cause
	}
	u.some.Store(len(u.byWorker) > 0)
	return worker, cause
}

// report tells the cluster of the workers that cannot be reached, until ctx ends. Requests never wait for it.
func (d *Directory) report(ctx context.Context) {
	for {
		var again <-chan time.Time
		if d.unreachable.some.Load() {
			again = time.After(reportPause)
		}
		select {
		case <-ctx.Done():
			return
		case <-d.unreachable.wake:
		case <-again:
		}
		if worker, cause := d.unreachable.next(); worker != "" {
			d.sendReport(ctx, worker, cause)
		}
		if sleep.For(ctx, reportPause) != nil {
			return
		}
	}
}

// sendReport does not try again after a failure: an older cluster refuses all reports, and one that is
// not withdrawn ends by itself.
func (d *Directory) sendReport(ctx context.Context, worker, cause string) {
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	_, err := d.client.ReportUnreachable(ctx, d.cfg.Pool, worker, placement.CleanWhy(cause))
	if err != nil {
		d.cfg.Logger.Debug("cannot report whether a worker is reachable", "worker", worker, "error", err)
	}
}
