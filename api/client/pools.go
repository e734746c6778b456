package client

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

func poolPath(id string) string { return "/v1/pools/" + segment(id) }

// PutPool creates a pool, or changes its ChainsMax. With [CreateOnly], it fails if the pool exists.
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

// Sync sends a worker's request once, because its lease counts from when it asked. After a failure, the
// next call goes to another address. Package worker keeps all duties of a worker for you.
func (c *Client) Sync(ctx context.Context, pool string, in api.SyncRequest) (*api.SyncAnswer, error) {
	k := newCall(http.MethodPost, poolPath(pool)+"/sync", nil).with(in)
	k.once = true
	k.timeout += time.Duration(min(max(in.WaitMS, 0), time.Hour.Milliseconds())) * time.Millisecond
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
