package runcmd

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/cli/kit"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/proxy"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

const (
	proxyStartPause = 500 * time.Millisecond // between two attempts to start
	proxyPatience   = 2 * time.Second        // with one attempt, before the log says so
	proxyPoolPause  = 2 * time.Second        // between two looks at the pool of a running proxy
)

// AwaitProxy opens a proxy as soon as the servers answer and its pool exists, and says where it sends
// requests. It fails if ctx ends, or if waiting cannot help, as with a token that is refused.
func AwaitProxy(ctx context.Context, c *client.Client, cfg proxy.Config, waiting *proxy.Waiting) (
	server *proxy.Proxy, owners string, err error,
) {
	for {
		// The client tries for --timeout before it fails, and Open for ever.
		slow := time.AfterFunc(proxyPatience, waiting.Slow)
		owners, err = proxyOwners(ctx, c, cfg.Pool)
		if err == nil {
			server, err = proxy.Open(ctx, c, cfg)
		}
		slow.Stop()
		problem, answered := errors.AsType[*api.Problem](err)
		answered = answered && problem.Status == api.Status(problem.Code) // by a node, and not by a gateway
		switch {
		case err == nil:
			return server, owners, nil
		case ctx.Err() != nil:
			return nil, "", ctx.Err()
		case kit.IsCode(err, api.UnknownPool):
			waiting.For("pool "+cfg.Pool, err)
		case answered && kit.Refused(problem), kit.AdviseTLS(err) != "":
			return nil, "", err
		case c.Refused() != nil: // err may be that of a server that is down
			return nil, "", c.Refused()
		default:
			waiting.For(proxy.Servers, err)
		}
		if err := sleep.For(ctx, proxyStartPause); err != nil {
			return nil, "", err
		}
	}
}

// FollowPool lets a proxy wait while its pool is deleted, until ctx ends. The owners cannot tell that:
// a pool may have no chains, and a proxy that is not ready gets no requests that would make it look.
func FollowPool(ctx context.Context, c *client.Client, pool string, server *proxy.Proxy, waiting *proxy.Waiting) {
	for pause := time.Duration(0); sleep.For(ctx, pause) == nil; pause = proxyPoolPause {
		switch state, err := livePool(ctx, c, pool); { // an outage of the servers changes nothing
		case err == nil:
			server.OwnersStop.Store(state.OnSilence != api.OnSilenceContinue)
			waiting.End(server)
		case kit.IsCode(err, api.UnknownPool):
			waiting.For("pool "+pool, err)
		}
	}
}

// livePool returns a pool that is not deleted. It needs a leader only to say that there is none.
func livePool(ctx context.Context, c *client.Client, name string) (*api.Pool, error) {
	pool, err := c.Pool(ctx, name, client.At(api.Stale))
	if kit.IsCode(err, api.UnknownPool) || err == nil && pool.Deleted { // it may have been created just now
		pool, err = c.Pool(ctx, name)
	}
	if err == nil && pool.Deleted {
		return nil, api.NewProblem(api.UnknownPool, "pool %s is deleted", name)
	}
	return pool, err
}
