package client

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
)

// leavesMax is how often a call leaves a node behind a shared address. Behind a balancer, the node that fails the
// probes need not be that of the call, so a slow call must be allowed to finish.
const leavesMax = 3

// othersMax is how many other addresses of a name a check probes.
const othersMax = 4

// graceBalanced replaces graceMin if all probes go to one IP address. That may be a single node, which has lost a
// packet or answers out of order.
const graceBalanced = 3 * time.Second

// runShared replaces run for a client with one address, which several nodes may share by a name or a TCP balancer.
func (m *monitor) runShared(ctx context.Context, c *Client, k *call) {
	waits := k.follows || k.wait > 0
	doubted := false
	for quiet := time.Duration(0); sleep.For(ctx, quiet) == nil; {
		quiet = quietCall
		if waits {
			quiet = quietStream
		}
		known := len(c.choice.Known())
		if known == 1 && waits { // these probes cost a connection each, too much for an idle client
			return
		}
		progress := m.progress.Load()
		moves := progress > 0 && time.Since(m.begin)-time.Duration(progress) < quiet
		if known == 0 || m.peer() == "" || moves {
			continue
		}
		of := subject{peer: m.peer(), balanced: known == 1, leaves: m.leaves}
		nodes := c.check(ctx, of, quiet/2)
		switch {
		case k.better(nodes, 0) == 0 || m.progress.Load() != progress:
			doubted = false
		case !doubted && !of.balanced: // two addresses may be those of one node, which has missed a probe
			doubted = true
			quiet = quietCall
		default:
			m.cancel(fmt.Errorf("a node at %s is silent or knows no leader: %w", c.addrs[0].Host, errLeft))
			return
		}
	}
}

// peers returns the address in doubt and a few others of the same name. If there are none, it repeats the address,
// for a balancer to spread. Their number grows, or a round robin could send each retry to the same node.
func (c *Client) peers(of subject) []string {
	if of.balanced {
		return slices.Repeat([]string{of.peer}, 2+of.leaves)
	}
	others := slices.DeleteFunc(slices.Clone(c.choice.Known()), func(peer string) bool { return peer == of.peer })
	return append([]string{of.peer}, others[:min(othersMax, len(others))]...)
}

// prober returns the client for probes of one peer. The pool of c.http mixes the connections to all peers.
func (c *Client) prober(peer string) *http.Client {
	transport, ok := c.http.Transport.(*http.Transport)
	if !ok { // that of the commands, which keeps no connections
		return c.http
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.probers[peer] == nil {
		transport = transport.Clone()
		transport.DisableKeepAlives = len(c.choice.Known()) == 1 // a balancer chooses a node for each connection
		c.probers[peer] = &http.Client{Transport: transport}
	}
	return c.probers[peer]
}

// avoid keeps later requests from the node of a call's last attempt, if other nodes share its address.
func (c *Client) avoid(k *call) {
	if k.peer == nil {
		return
	}
	c.choice.Avoid(k.peer())
	if len(c.addrs) == 1 {
		c.http.CloseIdleConnections()
	}
}
