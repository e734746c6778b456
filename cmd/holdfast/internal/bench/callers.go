package bench

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// renewEvery is how often a node renews a lease of the default length. It is also how long the
// node waits for the answer.
const renewEvery = time.Second

// callers stand for more nodes than a machine can run. Each renews a lease as a node does: over a
// connection of its own to the leader, which confirms with the voters and their disks. They all use
// the name of one follower, because only members get a lease.
type callers struct {
	port    *transport.Mux
	leader  string // address of its node port
	request rpc.LeaseRequest

	mu      sync.Mutex
	seconds []float64 // of each renewal, answered or not
	failed  int
	cause   error // of the first failure
}

// newCallers returns callers of the present leader. Their port must be closed.
func (p *processes) newCallers(ctx context.Context) (*callers, error) {
	leader, err := p.whole(ctx)
	if err != nil {
		return nil, err
	}
	status, err := leader.patient.Status(ctx)
	if err != nil {
		return nil, err
	}
	node, err := leader.patient.Node(ctx, p.other(leader).name)
	if err != nil {
		return nil, err
	}
	port, err := transport.New(transport.Config{Listen: local(0), Identity: func() transport.Identity {
		return transport.Identity{ClusterName: status.Cluster.Name, ClusterID: status.Cluster.ID, Node: node.ID, Instance: node.Instance}
	}})
	if err != nil {
		return nil, err
	}
	request := rpc.LeaseRequest{Node: placement.NodeID(node.ID), Incarnation: placement.Incarnation(node.Incarnation)}
	return &callers{port: port, leader: leader.address, request: request}, port.Bind()
}

// run is one caller. It starts after delay, and ends with ctx.
func (c *callers) run(ctx context.Context, delay time.Duration) {
	for sleep.For(ctx, delay) == nil {
		began := time.Now()
		asking, cancel := context.WithTimeout(context.WithoutCancel(ctx), renewEvery)
		_, err := rpc.Call[rpc.LeaseAnswer](asking, c.port, c.leader, rpc.MethodLease, c.request)
		cancel()
		took := time.Since(began)
		delay = renewEvery - took

		c.mu.Lock()
		c.seconds = append(c.seconds, took.Seconds())
		if err != nil {
			c.failed++
			c.cause = cmp.Or(c.cause, err)
		}
		c.mu.Unlock()
	}
}

// costWith measures the cost of the cluster while that many callers run. They cannot follow a change of
// leader, since the new one may be the node whose name they use. It returns errLeaderChanged then.
func (p *processes) costWith(ctx context.Context, c *callers, count int) (cost, error) {
	defer c.port.Close()
	calling, stop := context.WithCancel(ctx)
	var all sync.WaitGroup
	for i := range count {
		all.Go(func() { c.run(calling, renewEvery*time.Duration(i)/time.Duration(count)) })
	}
	defer all.Wait()
	defer stop()
	used, leader, err := p.costOnce(ctx)
	if err == nil && leader.address != c.leader {
		err = errLeaderChanged
	}
	return used, err
}

// syntheticRenewals measures what that many more leases cost the leader.
func (p *processes) syntheticRenewals(ctx context.Context, count int, report *Report) error {
	p.cfg.progress("renewing with %d synthetic callers", count)
	c, err := p.newCallers(ctx)
	if err != nil {
		return err
	}
	used, err := p.costWith(ctx, c, count)
	if errors.Is(err, errLeaderChanged) {
		p.cfg.progress("%v; measuring again", err)
		return p.syntheticRenewals(ctx, count, report)
	}
	if err != nil {
		return err
	}
	if c.cause != nil {
		report.note("The first renewal that failed: %v.", c.cause)
	}
	report.add(
		Figure{Key: "callers_renewals", What: fmt.Sprintf("leases renewed with %d synthetic callers", count), Value: used.renewals, Unit: PerSecond},
		Figure{Key: "callers_leader_cpu", What: "processor time per second, leader", Value: used.leader, Unit: Seconds},
		Figure{Key: "callers_median_seconds", What: "a renewal takes, median", Value: median(c.seconds), Unit: Seconds},
		Figure{Key: "callers_max_seconds", What: "a renewal takes, worst", Value: slices.Max(c.seconds), Unit: Seconds},
		Figure{Key: "callers_failed", What: "renewals that failed", Value: float64(c.failed), Goal: AtMost},
	)
	report.note("A synthetic caller only renews a lease. A real node also costs the leader its log, probes and gossip.")
	return nil
}
