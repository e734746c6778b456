package supervise

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/google/uuid"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times of the desk.
const (
	validMax     = 5 * time.Second        // for which one answer is valid at most
	yieldMin     = time.Second            // a chain that must be given back sooner is no longer listed
	startTimeout = 10 * time.Second       // for a new program to ask for the first time
	checkEvery   = 100 * time.Millisecond // how often the desk looks for processes that no longer ask
	replacedMax  = 1000                   // remembered processes
)

// DeskConfig is what a Desk needs from the process that keeps the lease. That is an agent or a worker:
// both have a method Promise, and call [Desk.Own] for each chain.
type DeskConfig struct {
	// Awake is the clock of Promise. It also runs while the machine sleeps.
	Awake func() time.Duration
	// Promise returns until when the node certainly owns a chain, but not later than limit.
	Promise func(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration
	// Load receives the load that the program has measured. nil = it is ignored.
	Load func([]api.ChainLoad)
	// Lease returns the length of a lease, of which the desk keeps a part for the program to confirm
	// that it has stopped. nil = it gets no time for that.
	Lease func() time.Duration
}

// Desk tells a program what the node owns. Its methods are safe for concurrent use.
type Desk struct {
	watch
	chains   map[placement.ChainID]*owned
	others   []*process
	revision uint64 // of the answer
}

// owned is one call of Own.
type owned struct {
	token placement.Token
	yield bool
	by    *process      // that knows the token; nil = none
	over  chan struct{} // closed when no process acts for the chain
	saved bool          // the process has released it
}

// NewDesk returns a desk without a program. Call Run, and Started for each program.
func NewDesk(cfg DeskConfig) *Desk {
	return &Desk{watch: newWatch(cfg), chains: map[placement.ChainID]*owned{}, revision: 1}
}

// Own implements [holder.Own]. It returns when no process acts for the chain.
func (d *Desk) Own(ctx context.Context, o holder.Ownership) error {
	own := &owned{token: o.Token, over: make(chan struct{})}
	d.mu.Lock()
	if d.asking == nil {
		d.mu.Unlock()
		return nil // a node whose program runs is the better owner
	}
	d.chains[o.Chain] = own
	d.update(o.Token)
	d.mu.Unlock()
	for yield := o.Yield; ; {
		select {
		case <-own.over:
			switch {
			case yield != nil || own.saved:
				return nil
			case own.by == nil:
				return context.Canceled // no process knew of the chain; nil would count as a clean hand-over
			}
			// The second error makes it a failed hand-over (docs/internals/rules.md#s38).
			return errors.Join(context.Canceled, errors.New("the program has not released the chain"))
		case <-yield:
			yield = nil
			d.mu.Lock()
			if own.yield = true; own.by == nil {
				d.end(o.Chain, own)
			}
			d.update(0)
			d.mu.Unlock()
		case <-ctx.Done(): // then the promises are over, too
			d.mu.Lock()
			d.end(o.Chain, own)
			d.update(0)
			d.mu.Unlock()
			return nil
		}
	}
}

// end removes a chain for which no process acts.
func (d *Desk) end(chain placement.ChainID, own *owned) {
	if d.chains[chain] == own {
		delete(d.chains, chain)
		close(own.over)
	}
}

// update increases the revision, at least to that of a change of the cluster: so a later agent
// does not use one that a program knows.
func (d *Desk) update(to uint64) {
	d.revision = max(d.revision+1, to)
	d.changed.Notify()
}

// Ask answers a process. If nothing has changed since the revision, it waits for at most
// the given time. The ids in the question must be valid.
func (d *Desk) Ask(ctx context.Context, in *api.OwnershipRequest, since uint64, patience time.Duration) (*api.Ownership, error) {
	d.mu.Lock()
	defer d.mu.Unlock()
	id, err := parseProcess(in.Process)
	if err != nil {
		return nil, err
	}
	if err := d.admit(id); err != nil {
		return nil, err
	}
	d.confirm(in.Released, since)
	for _, r := range in.Released {
		chain := placement.ChainID(r.Chain)
		if own := d.chains[chain]; own != nil && own.token == r.Token && own.by == d.asking {
			own.saved = true
			d.end(chain, own)
			d.update(0)
		}
	}
	if d.cfg.Load != nil && len(in.Load) > 0 {
		d.cfg.Load(in.Load)
	}
	if since == d.revision { // what the program knows must stay valid while it waits
		d.await(ctx, since, min(patience, (d.validUntil()-d.cfg.Awake())/2))
		if err := d.admit(id); err != nil {
			return nil, err
		}
	}
	return d.answer(), nil
}

// admit makes the process with that id the one that asks. Only the newest one may ask.
func (d *Desk) admit(id uuid.UUID) error {
	switch isNew, err := d.recognize(id); {
	case !isNew:
		return err
	case d.asking.id == uuid.Nil:
		d.asking.id = id
		d.update(0)
	default:
		d.replace(&process{id: id})
	}
	d.asking.until = d.cfg.Awake() // extended by the answer
	return nil
}

// replace lets another process ask, or none. What the present one knows stays with it until its
// promises are over.
func (d *Desk) replace(by *process) {
	if p := d.asking; p != nil && p.id != uuid.Nil {
		d.others = append(d.others, p)
	}
	d.setAsking(by)
	d.update(0)
}

// await waits for another revision than since. It unlocks the desk while it waits.
func (d *Desk) await(ctx context.Context, since uint64, patience time.Duration) {
	timer := time.NewTimer(patience)
	defer timer.Stop()
	for d.revision == since {
		next := d.changed.Next()
		d.mu.Unlock()
		select {
		case <-next:
			d.mu.Lock()
			continue
		case <-timer.C:
		case <-ctx.Done():
		}
		d.mu.Lock()
		return
	}
}

// answer lists what the process that asks owns. It is valid for less than the node has promised,
// because a program that does not stop must be killed in time.
func (d *Desk) answer() *api.Ownership {
	now, margin := d.cfg.Awake(), d.margin()
	until := now + validMax
	out := &api.Ownership{Owned: []api.Owned{}}
	for chain, own := range d.chains {
		if own.by != nil && own.by != d.asking {
			continue
		}
		left := d.cfg.Promise(chain, own.token, now+validMax)
		if left-margin <= now || own.yield && left-margin < now+yieldMin {
			continue // a short answer would end what the program does for other chains
		}
		own.by = d.asking
		until = min(until, left)
		out.Owned = append(out.Owned, api.Owned{Chain: string(chain), Token: own.token, Yield: own.yield})
	}
	slices.SortFunc(out.Owned, func(a, b api.Owned) int { return strings.Compare(a.Chain, b.Chain) })
	d.asking.until = max(d.asking.until, until)
	d.claim(out.Owned, until)
	out.Revision, out.ValidMS = d.revision, (until - margin - now).Milliseconds()
	return out
}
