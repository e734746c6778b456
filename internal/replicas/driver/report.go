package driver

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// report tells the state about the node's holders until ctx ends. A report that has changed nothing is
// repeated ever less often.
func (d *Driver) report(ctx context.Context) {
	var (
		last    placement.Report
		repeats int
		again   <-chan time.Time // nil = last may be repeated
	)
	for {
		select {
		case <-ctx.Done():
			return
		case <-d.reports:
		case <-again:
			again = nil
		}
		d.mu.Lock()
		r, due := d.set.Report()
		d.mu.Unlock()
		same := r.Lineage == last.Lineage && r.Inventory == last.Inventory && slices.Equal(r.Items, last.Items) &&
			r.NoSpace == last.NoSpace
		if !due || same && again != nil {
			continue
		}
		if repeats++; !same {
			repeats = 1
		}
		last = r
		if result, err := d.cfg.Node.Report(ctx, r); err == nil {
			d.awaitRevision(ctx, result.Revision)
		} else if ctx.Err() == nil {
			d.cfg.Logger.Warn("report not accepted; it will be sent again", "error", err)
		}
		again = time.After(sleep.Backoff(repeats))
	}
}

// awaitRevision waits for a moment until the copies have seen the effect of a report, so that the next one does
// not repeat its items.
func (d *Driver) awaitRevision(ctx context.Context, revision placement.Revision) {
	ctx, cancel := context.WithTimeout(ctx, time.Second)
	defer cancel()
	for view, _ := d.cfg.Node.State(); view.Revision < revision; view, _ = d.cfg.Node.State() {
		select {
		case <-view.Next():
		case <-ctx.Done():
			return
		}
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	d.look()
}
