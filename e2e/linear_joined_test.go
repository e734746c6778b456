//go:build e2e

package e2e

import (
	"bytes"
	"context"
	"encoding/json"
	"io"
	"net/http"
	"path"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/e2e/internal/lincheck"
)

// linearJoiners is the number of further clients that write at the same moment through one Go client.
const linearJoiners = 8

// join sends bursts of writes through one Go client until ctx ends. It returns how many answers to
// joined writes have arrived.
func (w *workload) join(ctx context.Context, users []*user) int64 {
	transport := new(viaJoinedRoute)
	defer transport.CloseIdleConnections()
	rng := users[0].rng
	for ctx.Err() == nil {
		// A new client begins at another node.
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
	return transport.answers.Load()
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

// viaJoinedRoute sends each write of a chain as a joined write, and counts the answers.
type viaJoinedRoute struct {
	http.Transport
	answers atomic.Int64
}

// RoundTrip implements http.RoundTripper.
func (v *viaJoinedRoute) RoundTrip(r *http.Request) (*http.Response, error) {
	if r.Method == http.MethodGet {
		return v.Transport.RoundTrip(r)
	}
	write := api.ChainWrite{
		Method: r.Method, Chain: path.Base(r.URL.Path), Key: r.Header.Get(api.HeaderIdempotencyKey),
		IfMatch: r.Header.Get("If-Match"), IfNoneMatch: r.Header.Get("If-None-Match"),
		Timeout: r.URL.Query().Get("timeout"), Reason: r.URL.Query().Get("reason"),
	}
	if r.Body != nil {
		text, _ := io.ReadAll(r.Body) // it is in memory
		write.Body = string(text)
	}
	body, _ := json.Marshal(api.ChainWrites{Writes: []api.ChainWrite{write}})
	target := "http://" + r.URL.Host + "/v1/chains:writes"
	joined, _ := http.NewRequestWithContext(r.Context(), http.MethodPost, target, bytes.NewReader(body))
	joined.Header.Set("Content-Type", "application/json")
	resp, err := v.Transport.RoundTrip(joined)
	if err != nil || resp.StatusCode != http.StatusOK {
		return resp, err
	}
	defer resp.Body.Close()
	var answer api.ChainWriteAnswer
	if err := json.NewDecoder(resp.Body).Decode(&answer); err != nil {
		return nil, err
	}
	v.answers.Add(1)
	alone := &http.Response{
		StatusCode: answer.Status, Header: http.Header{}, Body: io.NopCloser(bytes.NewReader(answer.Body)), Request: r,
	}
	for name, value := range answer.Headers {
		alone.Header.Set(name, value)
	}
	return alone, nil
}
