//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/lincheck"
)

// linearJoiners is the number of further clients that write at the same moment through one Go client.
const linearJoiners = 8

// join sends bursts of writes through one Go client until ctx ends. It returns how many answers to
// joined writes have arrived.
func (w *workload) join(ctx context.Context, users []*user) int64 {
	var answers atomic.Int64
	transport := &http.Transport{DialContext: func(ctx context.Context, network, addr string) (net.Conn, error) {
		conn, err := new(net.Dialer).DialContext(ctx, network, addr)
		if err != nil {
			return nil, err
		}
		return &joinedCounter{conn, &answers}, nil
	}}
	defer transport.CloseIdleConnections()
	rng := users[0].rng
	for ctx.Err() == nil {
		// A new client begins at another node, and does not pause joining because of earlier faults.
		var addrs []string
		for _, i := range rng.Perm(w.m.count) {
			addrs = append(addrs, "http://"+w.m.http(i+1))
		}
		shared, err := client.New(addrs, client.WithRetry(5*time.Second),
			client.WithHTTPClient(&http.Client{Transport: transport}))
		if err != nil {
			panic(err) // all addresses are valid
		}
		var burst sync.WaitGroup
		for _, u := range users {
			burst.Go(func() { u.writeThrough(shared) })
		}
		burst.Wait()
		select {
		case <-ctx.Done():
		case <-time.After(time.Duration(50+rng.IntN(250)) * time.Millisecond):
		}
	}
	return answers.Load()
}

// writeThrough puts or deletes a register through a client, and records it.
func (u *user) writeThrough(c *client.Client) {
	r := u.draw()
	for r.op.Kind != lincheck.Put && r.op.Kind != lincheck.Delete {
		r = u.draw()
	}
	op := &r.op
	op.Key = client.NewKey()
	op.Call = u.now()
	u.through(c, r)
	op.Return = u.now()
	if op.Result == lincheck.Unknown {
		op.Return = lincheck.Never
	}
	u.learn(op)
	u.history.Add(*op)
}

// joinedCounter counts the answers to joined writes on a connection, except those that two reads split.
// A RoundTripper could not count them, because the client would then join nothing.
type joinedCounter struct {
	net.Conn
	answers *atomic.Int64
}

// Read implements io.Reader.
func (c *joinedCounter) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p)
	c.answers.Add(int64(bytes.Count(p[:n], []byte(`{"index":`))))
	return n, err
}
