package testcluster_test

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/http/httptrace"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// obey is a service that returns when it should.
func obey(ctx context.Context, o worker.Ownership) error {
	select {
	case <-o.Yield:
	case <-ctx.Done():
	}
	return nil
}

// counting returns a service that obeys, and counts its calls.
func counting(calls *atomic.Int32) func(context.Context, worker.Ownership) error {
	return func(ctx context.Context, o worker.Ownership) error {
		calls.Add(1)
		return obey(ctx, o)
	}
}

// withPool runs a test with a cluster that has the pool p.
func withPool(t *testing.T, nodes int, put api.PoolPut, test func(*testing.T, *testcluster.Cluster, *played)) {
	t.Helper()
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		c := testcluster.Start(t, testcluster.Options{Nodes: nodes, Replicated: shortHandOver})
		c.CreatePool("p", put)
		test(t, c, newPlayed(t))
	})
}

// twoWorkers starts a worker that gets the pool's one chain, and then another one.
func twoWorkers(c *testcluster.Cluster, p *played) (*testcluster.Worker, *ownCall) {
	first := c.StartWorker(worker.Config{Pool: "p", Own: p.own(1)})
	owner := p.next(time.Second)
	c.StartWorker(worker.Config{Pool: "p", Own: p.own(2)})
	c.Settle()
	return first, owner
}

// The example must pass.
func TestWorkerExample(t *testing.T) {
	t.Parallel()
	synctest.Test(t, workerFailsOver)
}

// W3: a chain that is not yielded in time leaves the list, and is freed at its release or one lease later.
// The worker keeps its session.
//
//race:sample
func TestW3WorkerDoesNotYield(t *testing.T) {
	withPool(t, 1, api.PoolPut{Slots: new(1)}, func(t *testing.T, c *testcluster.Cluster, p *played) {
		first, owner := twoWorkers(c, p)
		session := first.Node()
		askToYield(c, p, owner)
		p.await("the context ends", owner.ctx.Done(), handOverLimit+time.Second)
		p.none(lease - atOnce)
		next := p.next(time.Second)
		close(owner.returns)

		askToYield(c, p, next)
		p.await("the context ends", next.ctx.Done(), handOverLimit+time.Second)
		p.none(lease / 2)
		close(next.returns)
		if p.next(atOnce).by != 1 || first.Node() != session {
			t.Errorf("the first worker has the session %q after %q, or does not own the chain", first.Node(), session)
		}
	})
}

// W4: the lease is the only liveness. A closed connection frees nothing, and a worker that hears no
// answers, or is paused, loses its chain and joins again.
//
//race:sample
func TestW4WorkerFallsSilent(t *testing.T) {
	withPool(t, 1, api.PoolPut{Slots: new(1)}, func(t *testing.T, c *testcluster.Cluster, p *played) {
		first, owner := twoWorkers(c, p)
		first.CutAnswers()
		p.await("the context ends", owner.ctx.Done(), lease*9/10)
		close(owner.returns)
		owner = p.next(2 * lease)
		first.Heal()
		c.Settle()

		second := c.WorkerOf("p-0")
		second.Pause()
		next := p.next(lease + time.Second)
		second.Resume()
		if _, ok := second.Process().Owned("p-0"); ok {
			t.Error("after its pause, the worker says that it owns the chain")
		}
		p.await("the context ends after the pause", owner.ctx.Done(), atOnce+time.Millisecond)
		close(owner.returns)
		c.Settle()

		close(next.returns)
		owner = p.next(atOnce)
		killed := time.Now()
		c.Workers()[owner.by-1].Kill()
		p.none(lease*3/4 - time.Since(killed))
		p.next(lease/4 + 500*time.Millisecond)
	})
}

// W6: a worker that restarts under the name of one that still runs inherits nothing.
//
//race:sample
func TestW6WorkerRestarts(t *testing.T) {
	withPool(t, 1, api.PoolPut{Slots: new(1)}, func(t *testing.T, c *testcluster.Cluster, p *played) {
		old := c.StartWorker(worker.Config{Pool: "p", Name: "web-0", Own: p.own(1)})
		owner := p.next(time.Second)
		old.Partition()
		again := c.StartWorker(worker.Config{Pool: "p", Name: "web-0", Own: p.own(2)})
		p.await("the context ends", owner.ctx.Done(), lease)
		p.none(0)
		if p.next(2*time.Second).by != 2 || again.Node() == old.Node() {
			t.Errorf("both workers have the session %s, or the new one owns nothing", old.Node())
		}
	})
}

// W6: a restore ends all sessions, and grants nothing while a worker that the snapshot does not know may
// still act.
//
//race:sample
func TestW6WorkersAfterRestore(t *testing.T) {
	withPool(t, 1, api.PoolPut{Slots: new(1)}, func(t *testing.T, c *testcluster.Cluster, p *played) {
		snapshot, err := c.Client().Snapshot(t.Context())
		if err != nil {
			t.Fatal(err)
		}
		defer snapshot.Close()
		saved, err := io.ReadAll(snapshot)
		if err != nil {
			t.Fatal(err)
		}
		first, owner := twoWorkers(c, p)
		second := c.Workers()[1]
		session := second.Node()
		first.Partition()
		_, err = c.Client().Restore(t.Context(), snapshot.Cluster, bytes.NewReader(saved), int64(len(saved)), client.Because("test"))
		if err != nil {
			t.Fatal(err)
		}
		if p.next(2*lease).by != 2 || owner.ctx.Err() == nil || second.Node() == session {
			t.Errorf("the first context: %v; the second worker has the session %s after %s", owner.ctx.Err(), second.Node(), session)
		}
	})
}

// W13: with on_silence continue, an owner goes on while all servers are down, but obeys a 410.
//
//race:sample
func TestW13WorkerContinues(t *testing.T) {
	put := api.PoolPut{Slots: new(1), OnSilence: api.OnSilenceContinue}
	withPool(t, 1, put, func(t *testing.T, c *testcluster.Cluster, p *played) {
		first, owner := twoWorkers(c, p)
		c.Kill(1)
		c.Advance(2 * time.Minute)
		const limit = 100 * 365 * 24 * time.Hour
		if _, ok := first.Process().Owned("p-0"); !ok || first.Process().Promise("p-0", owner.Token, limit) != limit {
			t.Fatal("the worker has stopped, or promises less than the limit")
		}
		c.Restart(1)
		p.none(2 * lease)

		first.Partition()
		if p.next(2*lease).by != 2 || owner.ctx.Err() != nil {
			t.Fatalf("the worker that is cut off has no successor, or has stopped: %v", owner.ctx.Err())
		}
		first.Heal()
		p.await("the context ends", owner.ctx.Done(), lease)
	})
}

// traffic counts the requests and connections of workers.
type traffic struct{ requests, connections atomic.Int32 }

type roundTripper func(*http.Request) (*http.Response, error)

func (f roundTripper) RoundTrip(r *http.Request) (*http.Response, error) { return f(r) }

func (tr *traffic) count(next http.RoundTripper) http.RoundTripper {
	trace := &httptrace.ClientTrace{GotConn: func(c httptrace.GotConnInfo) {
		if !c.Reused {
			tr.connections.Add(1)
		}
	}}
	return roundTripper(func(r *http.Request) (*http.Response, error) {
		tr.requests.Add(1)
		return next.RoundTrip(r.WithContext(httptrace.WithClientTrace(r.Context(), trace)))
	})
}

// W14: no ownership is lost, and there is no storm, when the leader changes, hangs or dies. One worker
// knows only the first leader, and learns the other servers from its answers.
//
//race:sample
func TestW14WorkersChangeServers(t *testing.T) {
	const workers = 6
	withPool(t, 3, api.PoolPut{Slots: new(workers)}, func(t *testing.T, c *testcluster.Cluster, _ *played) {
		var calls atomic.Int32
		var seen traffic
		cfg := worker.Config{Pool: "p", Own: counting(&calls), Servers: []string{c.URL(c.Leader())}}
		for range workers {
			c.StartWorkerThrough(cfg, seen.count)
			cfg.Servers = nil
		}
		c.Settle()
		survive := func(what string, connectionsMax int32, fault func()) {
			before, requests, connections := calls.Load(), seen.requests.Load(), seen.connections.Load()
			fault()
			c.Advance(lease + time.Second)
			lost, requests, connections := calls.Load()-before, seen.requests.Load()-requests, seen.connections.Load()-connections
			if lost > 0 || requests > 12*workers || connections > connectionsMax {
				t.Errorf("%s: %d ownerships lost, %d requests, %d new connections", what, lost, requests, connections)
			}
		}
		first := c.Leader()
		survive("transfer", 0, func() {
			if err := c.Node(first).Node().Transfer(t.Context(), "", "test"); err != nil {
				t.Fatal(err)
			}
		})
		survive("a follower hangs", 2*workers, func() { c.Pause(first) })
		c.Resume(first)
		c.Settle()
		survive("the leader dies", 2*workers, func() { c.Kill(c.Leader()) })
	})
}

// A rolling update needs no operator: each chain is without an owner only for a moment, and no session is
// left behind.
func TestRollingUpdateOfWorkers(t *testing.T) {
	const workers, slots = 4, 24
	withPool(t, 1, api.PoolPut{Slots: new(slots)}, func(t *testing.T, c *testcluster.Cluster, _ *played) {
		var calls atomic.Int32
		cfg := worker.Config{Pool: "p", Own: counting(&calls)}
		for range workers {
			c.StartWorker(cfg)
		}
		c.Settle()
		calls.Store(0)
		for _, old := range c.Workers() {
			next := c.StartWorker(cfg)
			c.WaitFor("the new worker joins", time.Second, func() bool { return next.Node() != "" })
			began := time.Now()
			old.Stop()
			c.WaitFor("all chains have owners", atOnce-time.Since(began), func() bool {
				for i := range slots {
					if c.WorkerOf(fmt.Sprint("p-", i)) == nil {
						return false
					}
				}
				return true
			})
			if n := c.View(1).Workers.Len(); n != workers {
				t.Errorf("there are %d sessions, want %d", n, workers)
			}
		}
		c.Settle()
		if calls.Load() > 2*slots {
			t.Errorf("%d hand-overs for %d chains", calls.Load(), slots)
		}
	})
}

// A chain on demand tells Own its key, has the load that the worker reports, and is deleted when Own says
// that it is idle. A worker waits for a pool that was deleted, and is refused for good if it is invalid.
func TestWorkerOnDemand(t *testing.T) {
	withPool(t, 1, api.PoolPut{OnDemand: true}, func(t *testing.T, c *testcluster.Cluster, p *played) {
		w := c.StartWorker(worker.Config{Pool: "p", Own: p.own(1)})
		use := func() *ownCall {
			c.Settle()
			if _, err := c.Client().Use(t.Context(), "p", "ann@example.org"); err != nil {
				t.Fatal(err)
			}
			return p.next(atOnce)
		}
		owner := use()
		if err := w.Process().ReportLoad(owner.Chain, 7); err != nil || owner.Key != "ann@example.org" {
			t.Fatalf("the key is %q; ReportLoad: %v", owner.Key, err)
		}
		c.WaitFor("the load is committed", 2*time.Minute, func() bool {
			load, _ := c.View(1).Measured(owner.Chain)
			return load.Value == 7000
		})
		owner.returns <- fmt.Errorf("nobody is here: %w", worker.ErrIdle)
		c.WaitFor("the chain is deleted", atOnce, func() bool { return c.View(1).Chain(owner.Chain) == nil })

		owner = use()
		if _, err := c.Client().DeletePool(t.Context(), "p", "test"); err != nil {
			t.Fatal(err)
		}
		_ = obey(owner.ctx, owner.Ownership)
		close(owner.returns)
		c.WaitFor("the pool is gone", 2*lease, func() bool { return c.View(1).Pool(placement.PoolID("p")) == nil })
		c.Advance(lease)
		c.CreatePool("p", api.PoolPut{Slots: new(1)})
		p.next(2 * time.Second)

		err := c.StartWorker(worker.Config{Pool: "p", Own: obey, Labels: map[string]string{"no key": "x"}}).Ended()
		if err == nil || !strings.Contains(err.Error(), "labels") {
			t.Errorf("with an invalid label, Run returns %v", err)
		}
	})
}
