package driver

import (
	"context"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// RenewMethod is that of the node port with which a [RenewRequest] is sent.
const RenewMethod = "renew-primary"

// renewalsMax limits the renewals in one request. With the longest ids, they fit a call.
const renewalsMax = 512

// RenewRequest asks a member to renew the leases of primaries directly (docs/internals/rules.md#r11).
type RenewRequest struct {
	Renewals []steps.Renewal `json:"renewals"`
}

// RenewAnswer is the answer to a [RenewRequest].
type RenewAnswer struct {
	TTLs []time.Duration `json:"ttls"` // one for each renewal; 0 = it is refused
}

// Peers is what a driver needs from its node for direct renewals.
type Peers interface {
	// CheckDisk writes to the data directory. It fails if another machine has the volume now.
	CheckDisk(context.Context) error
	// Renew calls [Driver.Renew] on another node.
	Renew(context.Context, placement.NodeID, RenewRequest) (RenewAnswer, error)
	// Extend lets an ownership go on until then, unless it has ended.
	Extend(chain placement.ChainID, token placement.Token, until time.Duration)
}

// asking is a request of a copy that has yet to be answered.
type asking struct {
	*steps.Ask
	by *steps.Copy
}

// renew sends the requests of the primaries until ctx ends. Those that are due together share one write to the
// disk, and one call to each member.
func (d *Driver) renew(ctx context.Context) {
	var calls sync.WaitGroup
	for {
		select {
		case <-ctx.Done():
			calls.Wait()
			return
		case <-d.asked:
		}
		_ = sleep.For(ctx, lookGap) // the next check notices the end
		d.mu.Lock()
		asks := d.asks
		d.asks = map[*steps.Copy]*steps.Ask{}
		d.mu.Unlock()
		if len(asks) == 0 || !d.canWrite(ctx) {
			continue
		}
		byNode := map[placement.NodeID][]asking{}
		for c, ask := range asks {
			for _, node := range ask.Nodes {
				byNode[node] = append(byNode[node], asking{ask, c})
			}
		}
		for node, all := range byNode {
			for part := range slices.Chunk(all, renewalsMax) {
				calls.Go(func() { d.askMember(ctx, node, part) })
			}
		}
	}
}

// withinLease returns a context that ends when an answer is of no more use.
func (d *Driver) withinLease(ctx context.Context) (context.Context, context.CancelFunc) {
	view, _ := d.cfg.Node.State()
	return context.WithTimeout(ctx, view.LeaseTTL()/2)
}

func (d *Driver) canWrite(ctx context.Context) bool {
	ctx, cancel := d.withinLease(ctx)
	defer cancel()
	err := d.cfg.Peers.CheckDisk(ctx)
	if err != nil {
		d.cfg.Logger.Debug("no lease is renewed directly", "error", err)
	}
	return err == nil
}

// askMember sends requests to one node, and acts on its answer.
func (d *Driver) askMember(ctx context.Context, node placement.NodeID, asks []asking) {
	var request RenewRequest
	for _, ask := range asks {
		request.Renewals = append(request.Renewals, ask.Renewal)
	}
	ctx, cancel := d.withinLease(ctx)
	defer cancel()
	answer, err := d.cfg.Peers.Renew(ctx, node, request)
	if err != nil || len(answer.TTLs) != len(asks) {
		d.cfg.Logger.Debug("a member has not renewed leases", "member", node, "error", err)
		return
	}
	d.mu.Lock()
	defer d.mu.Unlock()
	for i, ask := range asks {
		until := ask.by.Renewed(ask.Ask, node, answer.TTLs[i])
		if until != 0 {
			d.cfg.Peers.Extend(ask.Chain, ask.Token, until)
			d.advance(ask.by)
		}
	}
}

// Renew answers the primaries on the node from.
func (d *Driver) Renew(ctx context.Context, from placement.NodeID, r RenewRequest) (RenewAnswer, error) {
	if err := d.cfg.Peers.CheckDisk(ctx); err != nil {
		return RenewAnswer{}, err
	}
	answer := RenewAnswer{TTLs: make([]time.Duration, len(r.Renewals))}
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.set == nil || d.stopped {
		return answer, nil
	}
	for i, renewal := range r.Renewals {
		if c := d.set.Of(renewal.Chain); c != nil {
			answer.TTLs[i] = c.Renew(d.cfg.Awake(), from, renewal)
			d.advance(c)
		}
	}
	return answer, nil
}
