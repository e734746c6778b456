package ordinary

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

const (
	poolName       = "p"
	sessionsAtOnce = 3 // one begins every second, so each lasts that many seconds
)

// pool is work for workers, and also implements machines for them. Beside the chains that are counted, a pool may
// have broken ones, which fail on every worker. In a pool on demand, a short session also begins every second.
type pool struct {
	*day
	onDemand  bool
	placement api.NullString
	broken    int
	workers   []*testcluster.Worker // the latest process of each machine
	sessions  []*atomic.Int32       // how many short sessions each machine runs
}

func (p *pool) prepare(d *day, _ *testcluster.Options) {
	p.day = d
	p.placement = oneOf[api.NullString](d, "even", "scorer", "scorer")
	p.broken = oneOf(d, 0, 0, 1, 2, 3)
	d.hosts = p
	d.copies = 1
	d.unscored = p.placement == "even"
	d.tell("a pool with the placement %s, and %d broken chains; on demand: %t", p.placement, p.broken, p.onDemand)
}

func (p *pool) create() {
	ctx := p.t.Context()
	client := p.cluster.Client()
	put := api.PoolPut{OnDemand: p.onDemand, Settings: &api.PoolSettings{Placement: p.placement}}
	if !p.onDemand {
		put.Slots = new(chainCount)
	}
	p.cluster.CreatePool(poolName, put)
	for range 3 {
		p.add()
	}
	p.cluster.Advance(10 * time.Second)
	if p.onDemand {
		for i := range chainCount {
			p.must(client.Use(ctx, poolName, fmt.Sprint("tenant", i)))
		}
	}
	for chain, err := range client.AllChains(ctx, "") {
		p.must(chain, err)
		p.chains = append(p.chains, chain.ID)
	}
	p.cluster.Advance(20 * time.Second)
	for i := range p.broken {
		p.must(client.PutChain(ctx, fmt.Sprint("broken", i), api.Spec{Pool: poolName}))
	}
	if !p.onDemand {
		return
	}
	var caller sync.WaitGroup
	p.t.Cleanup(caller.Wait)
	caller.Go(func() {
		for i := 0; ctx.Err() == nil; i++ {
			_, _ = client.Use(ctx, poolName, fmt.Sprint("session", i)) // it fails while the nodes are down
			p.cluster.Advance(time.Second)
		}
	})
}

// ownInPool is the service of the workers.
func ownInPool(ctx context.Context, o holder.Ownership, sessions *atomic.Int32) error {
	short, cancel := context.WithTimeout(ctx, sessionsAtOnce*time.Second)
	defer cancel()
	switch {
	case strings.HasPrefix(string(o.Chain), "broken"):
		awaitEnd(short, o)
		return errors.New("its settings are wrong")
	case strings.HasPrefix(o.Key, "session"):
		sessions.Add(1)
		defer sessions.Add(-1)
		awaitEnd(short, o)
		return worker.ErrIdle
	}
	awaitEnd(ctx, o)
	return nil
}

func (p *pool) holders(chain string) []int {
	if i := slices.Index(p.workers, p.cluster.WorkerOf(chain)); i >= 0 {
		return []int{i + 1}
	}
	return nil
}

func (p *pool) sessionsOn(i int) int     { return int(p.sessions[i-1].Load()) }
func (p *pool) use(string) error         { return nil }
func (p *pool) survives(lost []int) bool { return len(lost) < len(p.running()) }

func (p *pool) running() []int {
	var all []int
	for i, w := range p.workers {
		if w.Running() {
			all = append(all, i+1)
		}
	}
	return all
}

func (p *pool) name(i int) string { return fmt.Sprint("w", i) }
func (p *pool) zone(int) string   { return "" }
func (p *pool) stop(i int)        { p.workers[i-1].Stop() }
func (p *pool) kill(i int)        { p.workers[i-1].Kill() }

func (p *pool) add() int {
	p.workers = append(p.workers, nil)
	p.sessions = append(p.sessions, new(atomic.Int32))
	p.restart(len(p.workers))
	return len(p.workers)
}

func (p *pool) restart(i int) {
	sessions := p.sessions[i-1]
	own := func(ctx context.Context, o holder.Ownership) error { return ownInPool(ctx, o, sessions) }
	cfg := worker.Config{Pool: poolName, Name: p.name(i), Weight: p.size(i), Own: own}
	p.workers[i-1] = p.cluster.StartWorker(cfg)
}

func (p *pool) drain(i int) {
	p.must(p.cluster.Client().DrainWorker(p.t.Context(), poolName, p.name(i), api.WorkerAct{}))
}

func (p *pool) uncordon(i int) {
	p.must(p.cluster.Client().UncordonWorker(p.t.Context(), poolName, p.name(i), api.WorkerAct{}))
}
