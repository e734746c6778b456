package client

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

func poolPath(id string) string { return "/v1/pools/" + segment(id) }

// PutPool creates a pool, or changes its ChainsMax and Settings. With [CreateOnly], it fails if the
// pool exists. To keep what others change meanwhile, pass the ETag of [Client.Pool] (see [WithMeta]) to
// [IfGeneration], and start again after [api.StaleGeneration]. Below feature level 13, a pool has no ETag.
func (c *Client) PutPool(ctx context.Context, id string, put api.PoolPut, opts ...CallOption) (*api.Pool, error) {
	return get[api.Pool](ctx, c, newCall(http.MethodPut, poolPath(id), opts).with(put))
}

// Pool returns a pool.
func (c *Client) Pool(ctx context.Context, id string, opts ...CallOption) (*api.Pool, error) {
	return get[api.Pool](ctx, c, newCall(http.MethodGet, poolPath(id), opts))
}

// Pools returns all pools, sorted by name.
func (c *Client) Pools(ctx context.Context, opts ...CallOption) ([]api.Pool, error) {
	var pools []api.Pool
	for after := ""; ; {
		list, err := get[api.PoolList](ctx, c, newCall(http.MethodGet, "/v1/pools", opts).set("after", after, "limit", limit(api.LimitMax)))
		if err != nil {
			return nil, err
		}
		if pools, after = append(pools, list.Pools...), string(list.Next); after == "" {
			return pools, nil
		}
	}
}

// DeletePool deletes a pool and its chains, and ends the sessions of its workers.
func (c *Client) DeletePool(ctx context.Context, id, reason string, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodDelete, poolPath(id), opts).with(act(reason)))
}

// Workers returns a page of the workers of a pool.
func (c *Client) Workers(ctx context.Context, pool string, p Page, opts ...CallOption) (*api.WorkerList, error) {
	return get[api.WorkerList](ctx, c, newCall(http.MethodGet, poolPath(pool)+"/workers", opts).set("after", p.After, "limit", limit(p.Limit)))
}

// FindWorkers returns a worker of a pool, given as POOL:SESSION, or the first 1,000 with a name.
func (c *Client) FindWorkers(ctx context.Context, pool, worker string, opts ...CallOption) (*api.WorkerList, error) {
	k := newCall(http.MethodGet, poolPath(pool)+"/workers", opts)
	return get[api.WorkerList](ctx, c, k.set("worker", worker, "limit", limit(api.LimitMax)))
}

func workerPath(pool, worker, verb string) string {
	return poolPath(pool) + "/workers/" + segment(worker) + "/" + verb
}

// CordonWorker keeps a worker from getting more chains. worker is POOL:SESSION, or a name, which stands
// for all workers that have it, also for those that join later.
func (c *Client) CordonWorker(ctx context.Context, pool, worker string, in api.WorkerAct, opts ...CallOption) (
	*api.Done, error,
) {
	return get[api.Done](ctx, c, newCall(http.MethodPost, workerPath(pool, worker, "cordon"), opts).with(in))
}

// DrainWorker is like [Client.CordonWorker], and also moves the worker's chains to others. It does not wait.
func (c *Client) DrainWorker(ctx context.Context, pool, worker string, in api.WorkerAct, opts ...CallOption) (
	*api.Done, error,
) {
	return get[api.Done](ctx, c, newCall(http.MethodPost, workerPath(pool, worker, "drain"), opts).with(in))
}

// UncordonWorker ends a cordon or a drain.
func (c *Client) UncordonWorker(ctx context.Context, pool, worker string, in api.WorkerAct, opts ...CallOption) (
	*api.Done, error,
) {
	return get[api.Done](ctx, c, newCall(http.MethodPost, workerPath(pool, worker, "uncordon"), opts).with(in))
}

// EvictWorker revokes all chains of a worker at once, and ends its session. A process that still runs
// joins again.
func (c *Client) EvictWorker(ctx context.Context, pool, worker, reason string, opts ...CallOption) (*api.Done, error) {
	return get[api.Done](ctx, c, newCall(http.MethodPost, workerPath(pool, worker, "evict"), opts).with(act(reason)))
}

// ReportUnreachable tells the cluster that this caller keeps failing to connect to the worker
// POOL:SESSION, and how. That is a finding for half a minute at least, and moves no chain. With failure
// "", it withdraws the report. Package route does both for you.
func (c *Client) ReportUnreachable(ctx context.Context, pool, worker, failure string, opts ...CallOption) (
	*api.Done, error,
) {
	path := workerPath(pool, worker, "unreachable")
	if failure == "" {
		return get[api.Done](ctx, c, newCall(http.MethodDelete, path, opts))
	}
	return get[api.Done](ctx, c, newCall(http.MethodPut, path, opts).with(api.Unreachable{Error: failure}))
}

// Sync sends a worker's request once, because its lease counts from when it asked. After a failure, the
// next call goes to another address. Package worker keeps all duties of a worker for you.
func (c *Client) Sync(ctx context.Context, pool string, in api.SyncRequest) (*api.SyncAnswer, error) {
	k := newCall(http.MethodPost, poolPath(pool)+"/sync", nil).with(in)
	k.once = true
	k.follows = in.WaitMS > 0
	k.wait = time.Duration(min(max(in.WaitMS, 0), time.Hour.Milliseconds())) * time.Millisecond
	k.timeout += k.wait
	return get[api.SyncAnswer](ctx, c, k)
}

// Lookup returns the chain of a key, and its owner. It creates nothing.
func (c *Client) Lookup(ctx context.Context, pool, key string, opts ...CallOption) (*api.Lookup, error) {
	return get[api.Lookup](ctx, c, newCall(http.MethodGet, poolPath(pool)+"/lookup", opts).set("key", key))
}

// Use is like [Client.Lookup], but creates the chain if the pool has chains on demand, and waits for
// an owner.
func (c *Client) Use(ctx context.Context, pool, key string, opts ...CallOption) (*api.Lookup, error) {
	return get[api.Lookup](ctx, c, newCall(http.MethodPost, poolPath(pool)+"/lookup", opts).set("key", key))
}
