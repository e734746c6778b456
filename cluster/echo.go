package cluster

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// echo asks a node, possibly this one, how it fares (docs/internals/rules.md#s33).
func (n *Node) echo(ctx context.Context, instance string, request rpc.EchoRequest) (rpc.EchoAnswer, error) {
	if instance == n.member.Instance() {
		return n.answerEcho(ctx, n.member.Identity(), request)
	}
	return rpc.CallTargetOften[rpc.EchoAnswer](ctx, n.echoes, n.consensus.Target(instance), rpc.MethodEcho, request)
}

// answerEcho waits for no disk, so that the time of the call is that of the network.
func (n *Node) answerEcho(ctx context.Context, from transport.Identity, asked rpc.EchoRequest) (rpc.EchoAnswer, error) {
	if asked.Links != nil {
		n.leader.ReportLinks(from.Instance, *asked.Links)
		return rpc.EchoAnswer{Leader: n.leaderInstance()}, nil
	}
	if asked.Peer != "" {
		return n.echoPeer(ctx, asked.Peer), nil
	}
	data, content := n.dataTimes.get(), n.contentTimes.get()
	answer := rpc.EchoAnswer{
		Padding: asked.Padding, Conditions: map[placement.ConditionKind]string{},
		Disk: rpc.DiskTimes{Least: max(data.Least, content.Least), Most: max(data.Most, content.Most)},
	}
	for _, c := range n.OwnConditions() {
		answer.Conditions[c.Kind] = c.Why
	}
	return answer, nil
}

// peerTimeout leaves time to tell the leader of a failure.
const peerTimeout = 700 * time.Millisecond

// echoPeer measures the link to another node for the leader.
func (n *Node) echoPeer(ctx context.Context, instance string) (answer rpc.EchoAnswer) {
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	began := time.Now()
	_, err := n.echo(ctx, instance, rpc.EchoRequest{Padding: strings.Repeat(".", rpc.EchoPadding)})
	answer.PeerTook = time.Since(began)
	if _, replied := errors.AsType[*transport.RPCError](err); err != nil && !replied { // an older build knows no echo
		answer.PeerTook, answer.PeerFailure = peerTimeout, err.Error()
	}
	return answer
}

const (
	checksKept = 3               // so that one or two stalls do not make a disk slow
	hungAfter  = 2 * time.Second // from when a single check does
)

// checkTimes records how long the checks of a volume take. The zero value is ready to use.
type checkTimes struct {
	mu      sync.Mutex
	took    [checksKept]time.Duration // oldest first
	ended   time.Time                 // of the newest
	running []time.Time               // beginnings, oldest first
}

// timed returns a function that runs check and records its duration. Checks that overlap count as one,
// because they may wait for the same stall.
func (c *checkTimes) timed(check func() error) func() error {
	return func() error {
		c.mu.Lock()
		began := time.Now()
		c.running = append(c.running, began)
		c.mu.Unlock()
		err := check()
		c.mu.Lock()
		defer c.mu.Unlock()
		i := slices.Index(c.running, began)
		c.running = slices.Delete(c.running, i, i+1)
		if !began.Before(c.ended) {
			c.ended = time.Now()
			copy(c.took[:], c.took[1:])
			c.took[checksKept-1] = c.ended.Sub(began)
		}
		return err
	}
}

func (c *checkTimes) get() rpc.DiskTimes {
	c.mu.Lock()
	defer c.mu.Unlock()
	times := rpc.DiskTimes{Least: slices.Min(c.took[:]), Most: slices.Max(c.took[:])}
	if len(c.running) > 0 {
		age := time.Since(c.running[0])
		if times.Most = max(times.Most, age); age >= hungAfter {
			times.Least = max(times.Least, age)
		}
	}
	return times
}

func (c *checkTimes) least() time.Duration { return c.get().Least }

// hangs reports whether a check has been running for at least d.
func (c *checkTimes) hangs(d time.Duration) bool {
	c.mu.Lock()
	defer c.mu.Unlock()
	return len(c.running) > 0 && time.Since(c.running[0]) >= d
}
