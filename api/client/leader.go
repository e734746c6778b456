package client

import (
	"context"
	"io"
	"net/http"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// When a client looks for the leader. A short program never does, and one that cannot reach the leader less and
// less often.
const (
	searchAfter   = 16   // forwarded writes in a row, and then whenever their number has doubled
	searchEvery   = 8192 // at least
	searchTimeout = 250 * time.Millisecond
)

// tryLeaderFirst is like tryAll, but begins where the leader was found. It forgets that address when it fails.
func (c *Client) tryLeaderFirst(ctx context.Context, k *call, try attempt) error {
	if writer := c.writer.Load(); writer > 0 {
		err := c.tryOne(ctx, k, int(writer-1), try)
		if err == nil || !retryable(err) {
			return err
		}
		if ctx.Err() != nil {
			return ended(ctx, err)
		}
	}
	return c.tryAll(ctx, k, try)
}

// noteWrite looks for the leader if many writes were forwarded. That costs the servers twice the work.
func (c *Client) noteWrite(ctx context.Context, forwarded bool) {
	if !forwarded || len(c.addrs) == 1 {
		c.forwarded.Store(0)
		return
	}
	n := c.forwarded.Add(1)
	doubled := n >= searchAfter && n&(n-1) == 0
	if doubled || n%searchEvery == 0 {
		c.findLeader(ctx)
	}
}

// findLeader sends later writes to the address that answers a read without forwarding it. The leader's own idea of
// its address may be of no use from here.
func (c *Client) findLeader(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, searchTimeout)
	defer cancel()
	var asking sync.WaitGroup
	for at := range c.addrs {
		asking.Go(func() {
			resp, err := c.send(ctx, at, newCall(http.MethodGet, "/v1/config", nil), http.NoBody, 0)
			if err != nil {
				return
			}
			defer resp.Body.Close()
			_, _ = io.CopyN(io.Discard, resp.Body, problemBytesMax) // so that the connection is kept
			if resp.Header.Get(api.HeaderForwarded) == "" {
				c.writer.Store(int64(at) + 1)
				cancel()
			}
		})
	}
	asking.Wait()
}
