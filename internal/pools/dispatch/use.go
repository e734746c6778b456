package dispatch

import (
	"context"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Lookup returns the chain of a key and its owner in a view. Its errors are of type [*api.Problem].
func Lookup(view *fsm.View, id placement.PoolID, key string) (*api.Lookup, error) {
	if err := checkLevel(view); err != nil {
		return nil, err
	}
	pool := view.Pool(id)
	if pool == nil || pool.Deleted {
		return nil, api.NewProblem(api.UnknownPool, "pool %s does not exist", id)
	}
	chain, err := chainOf(view, pool, key)
	if err != nil {
		return nil, err
	}
	out := &api.Lookup{Chain: string(chain)}
	if o := view.Owner(chain); !o.Vacant() && !leaving(view, chain) {
		if w := view.WorkerAt(o.Node); w != nil {
			out.Owner = &api.LookupOwner{Node: string(o.Node), Address: w.Address, Token: o.Token}
		}
	}
	return out, nil
}

// chainOf returns the chain of a key. In a pool with neither slots nor chains on demand, the key is its id.
func chainOf(view *fsm.View, pool *placement.Pool, key string) (placement.ChainID, error) {
	byID, parse := pool.Slots == 0 && !pool.OnDemand, pool.ChainOf
	if byID {
		parse = placement.ParseChainID
	}
	id, err := parse(key)
	if err != nil {
		return "", api.InvalidField("key", "%v", err)
	}
	if c := view.Chain(id); byID && (c == nil || c.Spec.Pool != pool.ID) {
		return "", api.NewProblem(api.UnknownChain, "pool %s has no chain %s; its keys are the ids of its chains", pool.ID, id)
	}
	return id, nil
}

// leaving reports whether a chain has an owner to which callers must no longer be sent: the chain was
// deleted, or taken off its list.
func leaving(view *fsm.View, chain placement.ChainID) bool {
	o := view.Owner(chain)
	return !o.Vacant() && (o.Revoked || o.MustYield(view.Chain(chain)) == placement.YieldDeleted)
}

// Use is like [Lookup] in a state as new as the leader's. But it creates a chain on demand
// (docs/internals/rules.md#w10), and waits for an owner until ctx ends.
func (d *Dispatcher) Use(ctx context.Context, pool placement.PoolID, key string) (*api.Lookup, error) {
	for {
		view, t := d.node.View(), new(ticket)
		if err := checkLevel(view); err != nil {
			return nil, err
		}
		if found, err := Lookup(view, pool, key); err == nil && mustCreate(view, pool, found) {
			t.use = &sessions.Use{Pool: pool, Key: key}
		}
		if err := d.submit(ctx, d.uses, t, true, nil); err != nil {
			if t.granted.Load() && t.verdict.Code == placement.NotReady && sleep.For(ctx, batchEvery) == nil {
				continue // a new leader does not know yet which workers live
			}
			return nil, err
		}
		if d.node.View().Lineage != t.answer.Lineage {
			return nil, restored()
		}
		if found, err := d.awaitOwner(ctx, pool, key); found != nil || err != nil {
			return found, err
		}
	}
}

// mustCreate reports whether the chain that a lookup has found has yet to be created.
func mustCreate(view *fsm.View, pool placement.PoolID, found *api.Lookup) bool {
	return view.Pool(pool).OnDemand && view.Chain(placement.ChainID(found.Chain)) == nil
}

// awaitOwner waits until the chain of a key has an owner. It returns nil if the chain must be created
// first, or if the key now has another one.
func (d *Dispatcher) awaitOwner(ctx context.Context, pool placement.PoolID, key string) (*api.Lookup, error) {
	first, err := Lookup(d.node.View(), pool, key)
	if err != nil || first.Owner != nil {
		return first, err
	}
	chain := subject{chain: placement.ChainID(first.Chain)}
	changed := d.watch(chain)
	defer d.unwatch(chain, changed)
	for {
		view := d.node.View()
		found, err := Lookup(view, pool, key)
		switch {
		case err != nil || found.Owner != nil:
			return found, err
		case found.Chain != first.Chain || mustCreate(view, pool, found):
			return nil, nil
		}
		select {
		case <-changed:
		case <-d.stopped:
			return nil, stopping()
		case <-ctx.Done():
			return nil, noOwner(d.node.View(), pool, chain.chain)
		}
	}
}

// noOwner returns the error for a chain that has got no owner in time.
func noOwner(view *fsm.View, pool placement.PoolID, chain placement.ChainID) error {
	why := "no worker has taken it yet"
	switch {
	case leaving(view, chain):
		why = "worker " + string(view.Owner(chain).Node) + " has not given it back yet"
	case view.MembersOf(pool).Workers.Len() == 0:
		why = "pool " + string(pool) + " has no worker"
	}
	return api.NewProblem(api.NoWorker, "chain %s has no owner, because %s: retry, or use a longer ?timeout=", chain, why)
}
