package driver

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
)

// stop ends all steps, and seals the copies that may be serving. An orderly stop has none: they have
// yielded. It gives up on an adapter that does not answer.
func (d *Driver) stop() {
	ctx, cancel := context.WithTimeout(context.Background(), stopTimeout)
	defer cancel()
	d.mu.Lock()
	d.stopped = true
	for _, r := range d.runs {
		if r.timer.Stop(); r.cancel != nil {
			r.cancel()
		}
	}
	d.mu.Unlock()
	if !d.awaitCalls(ctx) {
		return
	}
	d.mu.Lock()
	for _, r := range d.runs {
		if s := r.last; r.served {
			sealed := holder.Step{
				Replica: s.Replica, Role: holder.RoleSealed, Acks: s.Acks, Labels: s.Labels,
				Member: true, Members: s.Members, Seal: max(s.Seal, s.Token),
			}
			d.calls.Go(func() {
				if _, err := d.cfg.Adapter.Do(ctx, sealed); err != nil {
					d.cfg.Logger.Warn("a primary was not sealed before the node stopped", "chain", s.Chain, "error", err)
				}
			})
		}
	}
	d.mu.Unlock()
	d.awaitCalls(ctx)
}

// awaitCalls reports whether all steps have ended before ctx, or just after it.
func (d *Driver) awaitCalls(ctx context.Context) bool {
	done := make(chan struct{})
	go func() {
		d.calls.Wait()
		close(done)
	}()
	deadline, _ := ctx.Deadline()
	select {
	case <-done:
		return true
	case <-time.After(time.Until(deadline) + lookEvery):
		d.cfg.Logger.Warn("the adapter ignores the end of a step's context")
		return false
	}
}
