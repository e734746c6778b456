package client

import (
	"context"
	"io"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/resolve"
)

// Times of a check. With quietCall, a call leaves a silent node after 0.9 s.
const (
	headStart = 300 * time.Millisecond // of the node in doubt, before the others are probed
	graceMin  = 200 * time.Millisecond // for further answers, after the first one of another node
)

// firstPatienceMin is the least patience that a client assumes after one caller has given up, which is a routine. A
// node on a local network answers well within a quarter of it.
const firstPatienceMin = 80 * time.Millisecond

// shorten returns the time to use for one of the three waits of a check: quietCall, headStart or graceMin.
//
// No probe outlives the last request. So callers that always give up within 0.9 s would never see a check end, and
// would stay with a silent node for ever. After a caller has given up, the next check therefore fits into the time that
// this caller has waited.
func (c *Client) shorten(of subject, usual time.Duration) time.Duration {
	patience := time.Duration(c.patience.Load())
	if !of.hurried || patience == 0 {
		return usual
	}
	return min(usual, patience/4)
}

// health is what a probe has found. More is better.
type health int

const (
	silent health = iota
	leaderless
	healthy
)

// subject is the node in doubt. A client with several addresses sets at and hurried. Other clients set the rest.
type subject struct {
	at       int
	hurried  bool   // see Client.shorten
	peer     string // "ip:port"
	balanced bool   // there is no other peer
	leaves   int    // see call.leaves
}

// subjectOf returns the subject for the first check of a request that begins now. A request that is sent once is never
// hurried, because it fails if it leaves its node.
func (c *Client) subjectOf(k *call, at int) subject {
	return subject{at: at, hurried: !k.once && c.patience.Load() != 0}
}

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
func (c *Client) check(ctx context.Context, at subject, maxAge time.Duration) []health {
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
		delete(c.checks, at)
	}
	if ctx.Err() != nil {
		return nil
	}
	return ch.nodes
}

func (c *Client) startCheck(at subject) *check {
	ctx, cancel := context.WithTimeout(context.Background(), defaultTimeout)
	ch := &check{done: make(chan struct{}), cancel: cancel}
	go func() {
		defer close(ch.done)
		defer cancel()
		nodes := c.compare(ctx, at, c.probes(ctx, at))
		if ctx.Err() == nil {
			c.patience.Store(0)
		}
		c.mu.Lock()
		defer c.mu.Unlock()
		ch.nodes = nodes
		ch.ended = time.Now()
	}()
	return ch
}

// probes returns a probe for each node of a check.
func (c *Client) probes(ctx context.Context, of subject) (probes []func() health) {
	if len(c.addrs) == 1 {
		for _, peer := range c.peers(of) {
			probes = append(probes, func() health { return c.probe(resolve.Only(ctx, peer), c.prober(peer), 0) })
		}
		return probes
	}
	ctx, _ = c.choice.Track(ctx)
	for at := range c.addrs {
		probes = append(probes, func() health { return c.probe(ctx, c.http, at) })
	}
	return probes
}

// compare probes one node and, unless that is healthy, all others. It has no fixed time limit for an answer,
// because all nodes may be slow or far away: a node is silent if it takes twice as long as another one.
func (c *Client) compare(ctx context.Context, of subject, probes []func() health) []health {
	at := of.at
	grace := c.shorten(of, graceMin)
	if of.balanced {
		grace = graceBalanced
	}
	type answer struct {
		from   int
		health health
	}
	answers := make(chan answer, len(probes)+1)
	ask := func(i int) { answers <- answer{i, probes[i]()} }
	go ask(at)
	nodes := make([]health, len(probes))
	begin := time.Now()
	start := c.shorten(of, headStart)
	others := time.After(start)
	var end <-chan time.Time
	for nodes[at] != healthy {
		select {
		case <-others:
			for i := range nodes {
				// An election may have ended meanwhile. But a balancer would send that probe to another node.
				if i != at || (nodes[at] == leaderless && !of.balanced) {
					go ask(i)
				}
			}
		case a := <-answers:
			nodes[a.from] = a.health
			if of.balanced && !slices.Contains(nodes, silent) {
				return nodes
			}
			took := time.Since(begin) - start
			if end == nil && a.health != silent && a.from != at {
				end = time.After(max(took, grace))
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
func (c *Client) probe(ctx context.Context, over *http.Client, at int) health {
	req, err := http.NewRequestWithContext(ctx, http.MethodGet, c.addrs[at].String()+"/readyz?leader=1", http.NoBody)
	if err != nil {
		return silent
	}
	resp, err := over.Do(req)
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
