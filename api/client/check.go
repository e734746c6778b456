package client

import (
	"context"
	"io"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Times of a check. With quietCall, a call leaves a silent node after 0.9 s.
const (
	headStart = 300 * time.Millisecond // of the node in doubt, before the others are probed
	graceMin  = 200 * time.Millisecond // for further answers, after the first one of another node
)

// health is what a probe has found. More is better.
type health int

const (
	silent health = iota
	leaderless
	healthy
)

// check is one comparison of a node with the others. Concurrent requests to that node share it.
type check struct {
	done    chan struct{}
	cancel  context.CancelFunc
	waiting int // requests; this and the rest are guarded by Client.mu
	ended   time.Time
	nodes   []health
}

// check returns the health of all nodes, at most maxAge old, or nil if ctx ends first. The others count as
// silent if the node at is healthy.
func (c *Client) check(ctx context.Context, at int, maxAge time.Duration) []health {
	c.mu.Lock()
	ch := c.checks[at]
	if ch == nil || (ch.nodes != nil && time.Since(ch.ended) >= maxAge) {
		ch = c.startCheck(at)
		c.checks[at] = ch
	}
	ch.waiting++
	c.mu.Unlock()
	select {
	case <-ch.done:
	case <-ctx.Done():
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	ch.waiting--
	if ch.waiting == 0 && ch.nodes == nil { // no probe outlives the last request
		ch.cancel()
		c.checks[at] = nil
	}
	if ctx.Err() != nil {
		return nil
	}
	return ch.nodes
}

func (c *Client) startCheck(at int) *check {
	ctx, cancel := context.WithTimeout(context.Background(), defaultTimeout)
	ch := &check{done: make(chan struct{}), cancel: cancel}
	go func() {
		defer close(ch.done)
		defer cancel()
		nodes := c.compare(ctx, at)
		c.mu.Lock()
		defer c.mu.Unlock()
		ch.nodes = nodes
		ch.ended = time.Now()
	}()
	return ch
}

// compare probes one node and, unless that is healthy, all others. It has no fixed time limit for an answer,
// because all nodes may be slow or far away: a node is silent if it takes twice as long as another one.
func (c *Client) compare(ctx context.Context, at int) []health {
	type answer struct {
		from   int
		health health
	}
	answers := make(chan answer, len(c.addrs)+1)
	ask := func(i int) { answers <- answer{i, c.probe(ctx, i)} }
	go ask(at)
	nodes := make([]health, len(c.addrs))
	begin := time.Now()
	others := time.After(headStart)
	var end <-chan time.Time
	for nodes[at] != healthy {
		select {
		case <-others:
			for i := range nodes {
				if i != at || nodes[at] == leaderless { // an election may have ended meanwhile
					go ask(i)
				}
			}
		case a := <-answers:
			nodes[a.from] = a.health
			took := time.Since(begin) - headStart
			if end == nil && a.health != silent && a.from != at {
				end = time.After(max(took, graceMin))
			}
		case <-end:
			return nodes
		case <-ctx.Done():
			return nodes
		}
	}
	return nodes
}

// probe asks a node whether it knows a leader. All releases answer that without a token, and beyond their limits.
func (c *Client) probe(ctx context.Context, at int) health {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.addrs[at].String()+"/readyz?leader=1", http.NoBody)
	if err != nil {
		return silent
	}
	resp, err := c.http.Do(req)
	if err != nil {
		return silent
	}
	defer resp.Body.Close()
	_, _ = io.CopyN(io.Discard, resp.Body, problemBytesMax) // so that the connection is kept
	// A node that is not ready still forwards requests if it knows a leader.
	if resp.StatusCode >= http.StatusInternalServerError && resp.Header.Get(api.HeaderKnownLeader) != "true" {
		return leaderless
	}
	return healthy
}
