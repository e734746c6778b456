package supervise

import (
	"context"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
)

// Started says that a program is being started, which will ask soon.
func (d *Desk) Started() {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replace(&process{until: d.cfg.Awake() + startTimeout})
	clear(d.claims.open)
	d.arm()
}

// Down reports whether no program asks what it owns: it is starting, has ended, or hangs.
func (d *Desk) Down() bool { return d.down() }

// Ended gives all chains back, because no process of the program is left.
func (d *Desk) Ended() (chains int) {
	d.mu.Lock()
	defer d.mu.Unlock()
	d.replace(nil)
	d.others = nil
	chains = len(d.chains)
	for chain, own := range d.chains {
		d.end(chain, own)
	}
	return chains
}

// Lost says that the program has ended, but that some of its processes may live on. They get no
// more answers. Lost returns when all promises to them are over.
func (d *Desk) Lost(ctx context.Context) {
	d.mu.Lock()
	d.replace(nil)
	left := len(d.others)
	d.mu.Unlock()
	for left > 0 && wait.Sleep(ctx, checkEvery) {
		d.mu.Lock()
		d.check()
		left = len(d.others)
		d.mu.Unlock()
	}
}

// Run gives chains back for which no process asks any more, until ctx ends.
func (d *Desk) Run(ctx context.Context) {
	ticker := time.NewTicker(checkEvery)
	defer ticker.Stop()
	for {
		select {
		case <-ctx.Done():
			return
		case <-ticker.C:
			d.mu.Lock()
			d.check()
			d.mu.Unlock()
		}
	}
}

// check ends the ownership of processes whose promises are over. The one that may ask gets
// chains again when it does.
func (d *Desk) check() {
	now, before := d.cfg.Awake(), len(d.chains)
	d.claims.tick(now)
	silent := func(p *process) bool { return p == nil || now >= p.until }
	if len(d.others) == 0 && !silent(d.asking) {
		return
	}
	for chain, own := range d.chains {
		if own.by == nil && silent(d.asking) || own.by != nil && silent(own.by) {
			d.end(chain, own)
		}
	}
	d.others = slices.DeleteFunc(d.others, silent)
	if len(d.chains) != before {
		d.update(0)
	}
}
