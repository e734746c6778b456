package testcluster_test

import (
	"context"
	"errors"
	"net"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/agent"
	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/transport"
	"github.com/holdfast-cluster/holdfast/worker"
)

// ownCall is a call of Own, which returns what the test sends.
type ownCall struct {
	holder.Ownership
	ctx     context.Context
	by      int // the process
	returns chan error
}

// played is a service that the test plays.
type played struct {
	t     *testing.T
	calls chan *ownCall
}

func newPlayed(t *testing.T) *played { return &played{t, make(chan *ownCall, 100)} }

// own returns the service of a process. It ignores the end of its context.
func (p *played) own(process int) holder.Own {
	return func(ctx context.Context, o holder.Ownership) error {
		c := &ownCall{o, ctx, process, make(chan error, 1)}
		p.calls <- c
		select {
		case err := <-c.returns:
			return err
		case <-p.t.Context().Done():
			return nil
		}
	}
}

// next returns the next call, which must begin in time.
func (p *played) next(within time.Duration) *ownCall {
	p.t.Helper()
	select {
	case c := <-p.calls:
		return c
	case <-time.After(within):
		p.t.Fatalf("Own was not called within %v", within)
		return nil
	}
}

// none checks that no call begins for a while.
func (p *played) none(d time.Duration) {
	p.t.Helper()
	select {
	case c := <-p.calls:
		p.t.Fatalf("process %d has got chain %s", c.by, c.Chain)
	case <-time.After(d):
	}
}

func (p *played) await(what string, event <-chan struct{}, within time.Duration) {
	p.t.Helper()
	select {
	case <-event:
	case <-time.After(within):
		p.t.Fatalf("not within %v: %s", within, what)
	}
}

// contenders are three processes, numbered from 1, that may own the chain c-0.
type contenders struct {
	*testcluster.Cluster
	dials  *atomic.Int32 // of one follower, or of all workers
	owned  func(process int) (placement.Token, bool)
	cutOff func(process int)
	stop   func(process int)
}

const (
	lease         = 5 * time.Second
	handOverLimit = 6 * time.Second
	atOnce        = 100 * time.Millisecond // far less than the time between two renewals
)

func shortHandOver(cfg *placement.Config) { cfg.HandoverTimeout = handOverLimit }

// countedDials is a network that counts its connections.
type countedDials struct {
	transport.Network
	dials *atomic.Int32
}

func (n countedDials) Dial(ctx context.Context, addr string) (net.Conn, error) {
	n.dials.Add(1)
	return n.Network.Dial(ctx, addr)
}

func agentsContend(t *testing.T, p *played) contenders {
	var dials [4]atomic.Int32
	c := testcluster.Start(t, testcluster.Options{Replicated: shortHandOver, Config: func(i int, cfg *agent.Config) {
		cfg.Own, cfg.Testing.Network = p.own(i), countedDials{cfg.Testing.Network, &dials[i]}
	}})
	if _, err := c.Client().PutChain(t.Context(), "c-0", api.Spec{Owned: new(true)}); err != nil {
		t.Fatal(err)
	}
	return contenders{
		Cluster: c, dials: &dials[c.Leader()%3+1],
		cutOff: func(i int) { c.Partition([]int{i}) }, stop: c.Stop,
		owned: func(i int) (placement.Token, bool) { return c.Node(i).Node().Owned("c-0") },
	}
}

func workersContend(t *testing.T, p *played) contenders {
	c := testcluster.Start(t, testcluster.Options{Nodes: 1, Replicated: shortHandOver})
	c.CreatePool("c", api.PoolPut{Slots: new(1)})
	var seen traffic
	for i := 1; i <= 3; i++ {
		c.StartWorkerThrough(worker.Config{Pool: "c", Own: p.own(i)}, seen.count)
	}
	w := c.Workers()
	return contenders{
		Cluster: c, dials: &seen.connections,
		cutOff: func(i int) { w[i-1].Partition() }, stop: func(i int) { w[i-1].Stop() },
		owned: func(i int) (placement.Token, bool) { return w[i-1].Process().Owned("c-0") },
	}
}

// The session of an agent and that of a worker must give a service the same guarantees. Each clause begins
// with the present owner, and returns the next one. The cluster checks that no two overlap.
//
//race:sample
func TestSessionContract(t *testing.T) {
	clauses := []func(contenders, *played, *ownCall) *ownCall{
		handsOver, replacesFailure, takesFromHung, lapses, stopsInOrder,
	}
	for name, start := range map[string]func(*testing.T, *played) contenders{"agent": agentsContend, "worker": workersContend} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			synctest.Test(t, func(t *testing.T) {
				p := newPlayed(t)
				c := start(t, p)
				owner := p.next(time.Minute)
				for k, clause := range clauses {
					c.Settle()
					next := clause(c, p, owner)
					if token, ok := c.owned(next.by); !ok || token != next.Token {
						t.Errorf("clause %d: Owned returns %d, %t during the call with token %d", k, token, ok, next.Token)
					}
					if _, ok := c.owned(owner.by); ok || owner.ctx.Err() == nil {
						t.Errorf("clause %d: process %d still owns the chain", k, owner.by)
					}
					owner = next
				}
			})
		})
	}
}

func askToYield(c *testcluster.Cluster, p *played, owner *ownCall) {
	p.t.Helper()
	if _, err := c.Client().HandOver(p.t.Context(), string(owner.Chain), "", "test"); err != nil {
		p.t.Fatal(err)
	}
	p.await("the owner is asked to yield", owner.Yield, atOnce)
}

// The next owner waits for the return of Own, also for longer than a lease, and then starts at once.
// Renewals keep their connection meanwhile.
func handsOver(c contenders, p *played, owner *ownCall) *ownCall {
	askToYield(c.Cluster, p, owner)
	before := c.dials.Load()
	p.none(lease + lease/10)
	if n := c.dials.Load() - before; n >= 5 { // it has renewed that often
		p.t.Errorf("%d new connections during one lease", n)
	}
	owner.returns <- nil
	return p.next(atOnce)
}

// A service that fails is replaced at once.
func replacesFailure(_ contenders, p *played, owner *ownCall) *ownCall {
	owner.returns <- errors.New("broken")
	return p.next(atOnce)
}

// A service that does not yield loses the chain after handover_timeout, and at most a lease later another
// one has it.
func takesFromHung(c contenders, p *played, owner *ownCall) *ownCall {
	askToYield(c.Cluster, p, owner)
	p.none(handOverLimit - time.Second)
	p.await("the context ends", owner.ctx.Done(), 2*time.Second)
	defer close(owner.returns)
	return p.next(lease + time.Second)
}

// A process that is cut off stops within its lease, although its requests hang.
func lapses(c contenders, p *played, owner *ownCall) *ownCall {
	c.cutOff(owner.by)
	p.await("the context ends", owner.ctx.Done(), lease*9/10)
	close(owner.returns)
	defer c.Heal()
	return p.next(2 * lease)
}

// A process that stops hands over first.
func stopsInOrder(c contenders, p *played, owner *ownCall) *ownCall {
	go func() {
		<-owner.Yield
		owner.returns <- owner.ctx.Err()
	}()
	began := time.Now()
	c.stop(owner.by)
	if took := time.Since(began); took > 2*time.Second {
		p.t.Errorf("the stop took %v", took)
	}
	return p.next(atOnce)
}
