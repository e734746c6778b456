package pools

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/testing/invariant"
	"github.com/holdfast-cluster/holdfast/placement"
)

// checkStart checks one-owner and token-grows when a worker begins a call. That is enough, because a call
// never goes on after a gap.
func (w *World) checkStart(x *worker, c *call) {
	if w.used[c.token] || x.leased() && c.token < w.tokens[c.chain] {
		w.fail("token-grows: worker %s starts chain %s with token %d after %d", x, c.chain, c.token, w.tokens[c.chain])
	}
	w.checkOpinion(x, c)
	w.Starts++
	w.used[c.token], w.tokens[c.chain] = true, max(w.tokens[c.chain], c.token)
	for _, y := range w.workers {
		clashes := func(other *call) bool { return other.chain == c.chain || y.slots != x.slots }
		switch i := slices.IndexFunc(y.calls, clashes); {
		case i < 0 || y.pool != x.pool || !y.acts():
		case x.leased() && y.leased():
			w.fail("one-owner: worker %s starts chain %s with token %d, while %s acts for %s with token %d for another %v",
				x, c.chain, c.token, y, y.calls[i].chain, y.calls[i].token, y.until-w.now)
		default:
			w.Overlaps++
		}
	}
}

// How the cluster must come to rest after the last fault.
const (
	// A quarantine and a probation may each last 16 minutes, and the second may have to wait for the first.
	restWithin = 35 * time.Minute
	quietFor   = 15 * time.Second
)

// rest waits until all is well and the log has stopped growing.
func (w *World) rest() {
	for end := w.now + restWithin; w.failed == nil; {
		index := w.log.Index
		w.runFor(quietFor)
		err := w.restless()
		if w.log.Index != index {
			err = cmp.Or(err, fmt.Errorf("the log has grown by %d entries", w.log.Index-index))
		}
		if err == nil {
			break
		}
		if w.now > end {
			w.fail("no rest %v after the last fault: %w", restWithin, err)
		}
	}
	if err := invariant.Accounting(w.state()); err != nil {
		w.fail("%w", err)
	}
}

// restless returns what is not as it should be at rest.
func (w *World) restless() error {
	v := w.state()
	if w.leader == nil || v.PoolsHeld || v.LeaseMax != v.LeaseTTL() {
		return fmt.Errorf("there is no leader, or it waits for leases of %v", v.LeaseMax)
	}
	if v.Workers == nil || v.Workers.Len() != len(w.workers) {
		return fmt.Errorf("%d workers run, and the state has other sessions", len(w.workers))
	}
	for _, p := range w.pools {
		if err := w.restlessPool(p); err != nil {
			return err
		}
	}
	return nil
}

func (w *World) restlessPool(p *pool) error {
	v, workers := w.state(), w.workersOf(p)
	if state := v.Pool(p.Pool); state == nil || state.Deleted || state.Brake.Until != placement.Never || len(workers) < p.size {
		return fmt.Errorf("pool %s is %+v, with %d of %d workers", p.Pool, state, len(workers), p.size)
	}
	if v.MembersOf(p.Pool).Troubled.Len() > 0 {
		return fmt.Errorf("a worker of pool %s still has a condition or a hold", p.Pool)
	}
	var counts []int
	for _, x := range workers {
		counts = append(counts, len(x.calls))
		if !x.leased() || v.Worker(x.session) == nil {
			return fmt.Errorf("worker %s has no lease", x)
		}
		for _, c := range x.calls {
			if y := w.betterOwner(x, c.chain); w.Scoring == Opinions && y != nil {
				return fmt.Errorf("chain %s stays on worker %s, although %s is better by the gap", c.chain, x, y)
			}
		}
	}
	var err error
	acting := 0
	v.MembersOf(p.Pool).Chains.Ascend("", func(id placement.ChainID, _ struct{}) bool {
		o := v.Owner(id)
		acts := func(x *worker) bool {
			return slices.ContainsFunc(x.calls, func(c *call) bool { return c.token == o.Token })
		}
		if acting++; o.Yielding != "" || !slices.ContainsFunc(workers, acts) {
			err = fmt.Errorf("no-orphaned-chain: nobody acts for good as the owner %+v: %s", *o, w.leader.steward.Why(id))
		}
		return err == nil
	})
	for _, n := range counts {
		acting -= n
	}
	most := slices.Min(counts) + 1
	if w.Scoring == BuiltIn { // it moves no chain for a small difference
		most += slices.Max(counts) / 4
	}
	uneven := v.Loads.Pooled == nil && !p.mixed && w.Scoring != Opinions && slices.Max(counts) > most
	if err == nil && (acting != 0 || uneven) {
		err = fmt.Errorf("the workers of pool %s act for %v chains, which are too many or uneven", p.Pool, counts)
	}
	return err
}
