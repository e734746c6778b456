package driver

import (
	"context"
	"errors"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ownership is a call of Own.
type ownership struct {
	token placement.Token
	yield bool
	over  chan error // size 1
}

// Own implements [holder.Own]. It makes the copy the primary, and returns when that has stopped serving.
func (d *Driver) Own(ctx context.Context, o holder.Ownership) error {
	own := &ownership{token: o.Token, over: make(chan error, 1)}
	c, err := d.begin(o.Chain, own)
	if err != nil {
		return err
	}
	for yield := o.Yield; ; yield = nil {
		select {
		case err := <-own.over:
			return err
		case <-yield:
			d.update(c, own, func(*run) { own.yield = true })
		case <-ctx.Done():
			d.update(c, own, func(r *run) { r.own = nil })
			return nil
		}
	}
}

func (d *Driver) begin(chain placement.ChainID, own *ownership) (*steps.Copy, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.set == nil || d.stopped {
		return nil, errors.New("the adapter does not answer")
	}
	d.look() // the keeper may have seen the grant first
	c := d.set.Of(chain)
	if c == nil {
		return nil, errors.New("the node has an adapter, and the chain is not a database or was deleted")
	}
	d.runOf(c).own = own
	d.advance(c)
	return c, nil
}

// update changes an ownership unless it is over.
func (d *Driver) update(c *steps.Copy, own *ownership, change func(*run)) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if r := d.runs[c]; r != nil && r.own == own {
		change(r)
		d.look() // the state names the successor
		d.advance(c)
	}
}

// Serves reports whether the copy of a chain lets clients in under a token, and has said so a moment ago.
func (d *Driver) Serves(chain placement.ChainID, token placement.Token) bool {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.set == nil || d.stopped {
		return false
	}
	c := d.set.Of(chain)
	return c != nil && c.Serves(d.cfg.Awake(), token)
}
