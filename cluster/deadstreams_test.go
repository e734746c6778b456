package cluster

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/tuning"
	"github.com/holdfast-cluster/holdfast/transport"
)

// middlebox is a firewall that forgets the idle connections of the nodes that dial through it.
type middlebox struct {
	resets bool // it answers a write on a forgotten connection with a reset, instead of dropping it

	mu    sync.Mutex
	conns []*firewalledConn
}

// on is an option for start.
func (f *middlebox) on(c *Config) { c.Network = firewalled{c.Network, f} }

// forget forgets the connections on which nothing was sent for the given time.
func (f *middlebox) forget(idle time.Duration) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, c := range f.conns {
		if time.Since(*c.used.Load()) >= idle {
			c.forgotten.Store(true)
		}
	}
}

type firewalled struct {
	transport.Network
	wall *middlebox
}

// Dial implements transport.Network.
func (n firewalled) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := n.Network.Dial(ctx, address)
	if err != nil {
		return nil, err
	}
	c := &firewalledConn{Conn: conn, resets: n.wall.resets}
	c.used.Store(new(time.Now()))
	n.wall.mu.Lock()
	defer n.wall.mu.Unlock()
	n.wall.conns = append(n.wall.conns, c)
	return c, nil
}

type firewalledConn struct {
	net.Conn
	resets    bool
	used      atomic.Pointer[time.Time]
	forgotten atomic.Bool
}

// Write implements net.Conn.
func (c *firewalledConn) Write(b []byte) (int, error) {
	switch {
	case !c.forgotten.Load():
		c.used.Store(new(time.Now()))
		return c.Conn.Write(b)
	case c.resets:
		return 0, syscall.ECONNRESET
	default:
		return len(b), nil
	}
}

// allVote starts nodes that all vote, and returns their leader once they run with the usual heartbeat.
func (w *world) allVote(size int, change ...func(*Config)) *member {
	w.t.Helper()
	w.startAll(size, min(size, 5), change...)
	w.settle(size)
	w.setMaxVoters(size)
	for _, m := range w.members {
		w.until(m.name+" knows that all vote", time.Minute, func() bool { return len(w.voters(m)) == size })
	}
	w.until("all run with the usual heartbeat", time.Minute, w.allRun(tuning.Harmless))
	return w.lead()
}

// A failover must not wait for a stream that has died in a pool. Every node leads once, a firewall
// forgets the idle connections, and then the leader is killed, hands over, or is cut off.
func TestElectionOnDeadStreams(t *testing.T) {
	for _, c := range []struct {
		name   string
		size   int
		strike func(w *world, leader *member)
		within time.Duration
	}{
		{"killed", 3, func(_ *world, leader *member) { leader.kill() }, tuning.Shortest},
		{"killed", 5, func(_ *world, leader *member) { leader.kill() }, tuning.Shortest},
		{"stopped", 3, func(_ *world, leader *member) { leader.stop() }, tuning.Shortest},
		{"cut off", 3, func(w *world, leader *member) { w.net.Partition([]string{leader.name}) }, 8 * tuning.Harmless},
	} {
		for _, resets := range []bool{false, true} {
			t.Run(fmt.Sprintf("%s, %d voters, resets %t", c.name, c.size, resets), func(t *testing.T) {
				inBubble(t, func(t *testing.T, w *world) {
					wall := &middlebox{resets: resets}
					w.allVote(c.size, wall.on)
					for _, m := range w.members {
						w.makeLeader(m)
						w.writes(m.name)
					}
					old := w.lead()
					advance(time.Second)
					wall.forget(900 * time.Millisecond)
					c.strike(w, old)
					w.until("another node has written", c.within, func() bool {
						next := w.leader()
						return next != nil && next != old && w.writeBy(next, "after") == nil
					})
				})
			})
		}
	}
}

// A request to another node must not be sent on a stream from an earlier term, nor on one that has been
// idle for long. A firewall drops the stream of the request before.
func TestForwardingOnDeadStreams(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		wall := new(middlebox)
		old := w.allVote(3, wall.on)
		followers := w.except(old)
		from, to := followers[0], followers[1]
		server := &http.Server{Handler: http.NotFoundHandler(), ReadHeaderTimeout: time.Minute}
		go func() { _ = server.Serve(to.node.HTTPListener()) }()
		defer server.Close()
		ask := func(when string) {
			ctx, cancel := context.WithTimeout(t.Context(), time.Second)
			defer cancel()
			req, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+to.node.Address(), nil)
			if err != nil {
				t.Fatal(err)
			}
			resp, err := from.node.NodeTransport().RoundTrip(req)
			if err != nil {
				t.Fatalf("%s: %v", when, err)
			}
			_, _ = io.Copy(io.Discard, resp.Body)
			resp.Body.Close()
		}
		ask("at first")
		advance(time.Second)
		wall.forget(time.Second)
		w.makeLeader(to)
		advance(tuning.Shortest)
		ask("in a new term")
		advance(6 * time.Second)
		wall.forget(6 * time.Second)
		ask("after an idle time")
	})
}
