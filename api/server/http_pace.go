package server

import (
	"context"
	"sync/atomic"
	"time"
)

const (
	pacedItems  = 256                    // batches with fewer chains are ordinary writes
	pacedShare  = 4                      // larger ones get 1/pacedShare of the log's time
	pacedFor    = time.Second            // after an ordinary write
	paceWaitMax = 500 * time.Millisecond // for one entry, and at most a tenth of the time until its timeout
)

// pacer lets other writes go before large batches. The log takes one entry at a time, and an upload
// to a new chain needs five. Without pauses, each of them would wait for thousands of chains.
type pacer struct {
	turn    chan struct{}             // size 1: held for an entry of a batch and the pause after it
	written atomic.Pointer[time.Time] // the last ordinary write
}

// admit waits until an entry with that many items may be proposed. The caller calls done when it
// has the result. late says that renewals of workers wait, too.
func (p *pacer) admit(ctx context.Context, items int, late bool) (done func()) {
	if items < pacedItems {
		p.written.Store(new(time.Now()))
		return func() {}
	}
	patience := paceWaitMax
	if deadline, ok := ctx.Deadline(); ok {
		patience = min(patience, time.Until(deadline)/10)
	}
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	select {
	case p.turn <- struct{}{}:
	case <-ctx.Done():
		return func() {}
	}
	began := time.Now()
	return func() {
		var pause time.Duration
		if last := p.written.Load(); late || (last != nil && time.Since(*last) < pacedFor) {
			pause = min((pacedShare-1)*time.Since(began), paceWaitMax)
		}
		time.AfterFunc(pause, func() { <-p.turn })
	}
}
