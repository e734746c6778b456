package resolve

import (
	"context"
	"errors"
	"net"
	"net/netip"
	"slices"
	"sync"
	"time"
)

// Limits of a Cache.
const (
	knownWait    = 100 * time.Millisecond // for a lookup, if there are addresses to fall back on
	unknownWait  = 3 * time.Second        // otherwise
	lookupMax    = 20 * time.Second       // enough for the resolver to try a second name server
	prepareEvery = 30 * time.Second
	namesMax     = 4096 // beyond that, the name that was used longest ago is forgotten
)

// Cache resolves names, and falls back on their last addresses. Create one with [New].
type Cache struct {
	lookup  func(ctx context.Context, host string) ([]string, error)
	mu      sync.Mutex
	names   map[string]*name
	closed  bool
	running sync.WaitGroup
}

// name is what is known about a host name.
type name struct {
	ips     []string // the last answer
	hint    string   // see Cache.Hint
	err     error    // why ips may be out of date; nil if the last lookup succeeded
	slow    bool     // the last lookup took longer than its callers waited, so they do not wait for the next
	used    time.Time
	pending *pending
}

// pending is a lookup in progress.
type pending struct {
	began  time.Time
	cancel context.CancelFunc
	done   chan struct{}
}

// New returns an empty cache. lookup returns the IP addresses of a host, as [net.Resolver.LookupHost] does.
func New(lookup func(ctx context.Context, host string) ([]string, error)) *Cache {
	return &Cache{lookup: lookup, names: map[string]*name{}}
}

// IsName reports whether a host needs a lookup.
func IsName(host string) bool {
	_, err := netip.ParseAddr(host)
	return err != nil && host != ""
}

// Lookup returns the IP addresses of a host name. If the resolver fails or is slow, they are the last known
// ones. It returns an error only if there are none.
func (c *Cache) Lookup(ctx context.Context, host string) ([]string, error) {
	n, p, patience := c.begin(host)
	if p == nil {
		return nil, net.ErrClosed
	}
	if patience > 0 {
		timer := time.NewTimer(patience)
		defer timer.Stop()
		select {
		case <-p.done:
		case <-timer.C:
		case <-ctx.Done():
			return nil, &net.DNSError{UnwrapErr: ctx.Err(), Err: "no answer yet", Name: host, IsTimeout: true}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if n.pending == p && n.err == nil && time.Since(p.began) >= unknownWait {
		n.err = noAnswer(host)
	}
	ips := slices.Clone(n.ips)
	if n.err != nil && n.hint != "" && !slices.Contains(ips, n.hint) {
		ips = append(ips, n.hint)
	}
	switch {
	case len(ips) > 0:
		return ips, nil
	case n.err == nil:
		return nil, noAnswer(host)
	}
	return nil, n.err
}

func noAnswer(host string) error {
	return &net.DNSError{Err: "the name server does not answer", Name: host, IsTimeout: true}
}

// begin starts a lookup unless one is in progress, and returns how long to wait for it. It returns none if
// the cache is closed.
func (c *Cache) begin(host string) (*name, *pending, time.Duration) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, nil, 0
	}
	n := c.entry(host)
	if n.pending == nil {
		ctx, cancel := context.WithTimeout(context.Background(), lookupMax)
		n.pending = &pending{time.Now(), cancel, make(chan struct{})}
		c.running.Go(func() { c.ask(ctx, host, n) })
	}
	if n.slow {
		return n, n.pending, 0
	}
	return n, n.pending, n.patience() - time.Since(n.pending.began)
}

func (n *name) patience() time.Duration {
	if len(n.ips) > 0 || n.hint != "" {
		return knownWait
	}
	return unknownWait
}

// ask runs the pending lookup of a name.
func (c *Cache) ask(ctx context.Context, host string, n *name) {
	ips, err := c.lookup(ctx, host)
	if err == nil && len(ips) == 0 {
		err = &net.DNSError{Err: "no address found", Name: host, IsNotFound: true}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	p := n.pending
	if n.err, n.pending = err, nil; err == nil {
		n.ips = ips
	}
	n.slow = time.Since(p.began) > n.patience()
	p.cancel()
	close(p.done)
}

// entry returns the record of a name, which it may have to create. The caller must hold c.mu.
func (c *Cache) entry(host string) *name {
	n := c.names[host]
	if n == nil {
		if len(c.names) >= namesMax {
			c.forgetOldest()
		}
		n = new(name)
		c.names[host] = n
	}
	n.used = time.Now()
	return n
}

func (c *Cache) forgetOldest() {
	oldest := ""
	for host, n := range c.names {
		if n.pending == nil && (oldest == "" || n.used.Before(c.names[oldest].used)) {
			oldest = host
		}
	}
	delete(c.names, oldest)
}

// Prepare looks a name up in the background if it has no known address, so that its first use may be during an
// outage. It does so at most once in prepareEvery.
func (c *Cache) Prepare(host string) {
	c.mu.Lock()
	n := c.names[host]
	due := n == nil && len(c.names) < namesMax || n != nil && len(n.ips) == 0 && time.Since(n.used) >= prepareEvery
	c.mu.Unlock()
	if due {
		c.begin(host)
	}
}

// Hint records that the machine with a name has called from an IP address. It is tried after the last known
// addresses, and only while the name does not resolve: it may be that of a gateway.
func (c *Cache) Hint(host, ip string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.entry(host).hint = ip
}

// Failures returns the names whose last lookup failed, each with a cause whose text does not vary.
func (c *Cache) Failures() map[string]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	failures := map[string]string{}
	for host, n := range c.names {
		switch dns, _ := errors.AsType[*net.DNSError](n.err); {
		case n.err == nil:
		case dns != nil && dns.IsNotFound:
			failures[host] = "no such host"
		case dns != nil && dns.IsTimeout || errors.Is(n.err, context.DeadlineExceeded):
			failures[host] = "the name server does not answer"
		default:
			failures[host] = "the name server fails"
		}
	}
	return failures
}

// Known returns the last answer for each name. The caller must not change the slices.
func (c *Cache) Known() map[string][]string {
	c.mu.Lock()
	defer c.mu.Unlock()
	known := map[string][]string{}
	for host, n := range c.names {
		if len(n.ips) > 0 {
			known[host] = n.ips
		}
	}
	return known
}

// Remember adds what [Cache.Known] returned in an earlier process.
func (c *Cache) Remember(known map[string][]string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for host, ips := range known {
		if n := c.entry(host); len(n.ips) == 0 {
			n.ips = ips
		}
	}
}

// Close ends the lookups in progress and waits for them. Later ones fail.
func (c *Cache) Close() {
	c.mu.Lock()
	c.closed = true
	for _, n := range c.names {
		if n.pending != nil {
			n.pending.cancel()
		}
	}
	c.mu.Unlock()
	c.running.Wait()
}
