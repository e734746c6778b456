package cluster

import (
	"context"
	"strconv"
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/placement"
)

// poolWorld is a cluster with the pool "p", whose chains are created on demand, and one worker.
type poolWorld struct {
	*world
	leading *member
	worker  sessions.Sync
}

func (w *world) withWorker(servers int, change ...func(*Config)) *poolWorld {
	w.startAll(servers, servers, change...)
	p := &poolWorld{world: w, leading: w.settle(servers), worker: sessions.Sync{Pool: "p"}}
	w.until("pools are supported", time.Minute, func() bool { return p.leading.node.View().FeatureLevel >= placement.PoolsLevel })
	p.commit(&fsm.PutPool{Pool: "p", OnDemand: true})
	p.worker.Session = p.renew().Session
	p.renew()
	return p
}

func (p *poolWorld) commit(body fsm.Body) {
	p.t.Helper()
	if results, err := p.leading.node.Propose(p.t.Context(), fsm.Op{Actor: "test", Body: body}); err != nil || !results[0].OK() {
		p.t.Fatal(results, err)
	}
}

func (p *poolWorld) send(b sessions.Batch) (sessions.Answer, error) {
	ctx, cancel := context.WithTimeout(p.t.Context(), 5*time.Second)
	defer cancel()
	return p.leading.node.SyncWorkers(ctx, b)
}

func (p *poolWorld) renew() sessions.Verdict {
	p.t.Helper()
	if w := p.leading.node.View().Worker(p.worker.Session); w != nil {
		p.worker.Revision = w.Revision
	}
	answer, err := p.send(sessions.Batch{Syncs: []sessions.Sync{p.worker}})
	if err != nil || answer.Syncs[0].Code != "" {
		p.t.Fatal(answer, err)
	}
	return answer.Syncs[0]
}

// W1: the leader answers a batch only after it has confirmed its term. Cut off, it neither renews a lease nor
// calls a session unknown. Its successor waits a whole lease before it ends the session.
func TestLeaderConfirmsBatches(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		p := w.withWorker(3)
		old := p.leading
		for name := range w.members {
			if name != old.name {
				w.net.Cut(old.name, name)
			}
		}
		if answer, err := p.send(sessions.Batch{Syncs: []sessions.Sync{p.worker, {Pool: "p", Session: 1}}}); err == nil {
			t.Errorf("a leader that is cut off answered %+v", answer)
		}
		old.kill()
		next, elected := w.lead(), time.Now()
		w.until("the session expires", time.Minute, func() bool { return next.node.View().Worker(p.worker.Session) == nil })
		if took, ttl := time.Since(elected), next.node.View().LeaseMax; took < ttl-2*time.Second || took > ttl+time.Second/2 {
			t.Errorf("the session expired %v after the election, with leases of %v", took, ttl)
		}
	})
}

// W1: a batch with an entry needs no other confirmation, so a leader that cannot commit it renews nothing in it.
func TestEntryConfirmsBatch(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		p := w.withWorker(3)
		for name := range w.members {
			if name != p.leading.name {
				w.net.Cut(p.leading.name, name)
			}
		}
		join := sessions.Sync{Pool: "p", Process: placement.ProcessHash{0xff}}
		if answer, err := p.send(sessions.Batch{Syncs: []sessions.Sync{p.worker, join}}); err == nil {
			t.Errorf("a leader that is cut off answered %+v", answer)
		}
	})
}

// W10: concurrent batches share log entries, and their answers refer to a state with their chains. Renewals
// write none. The metrics count renewals, hand-overs and expiries.
//
//race:sample
func TestBatchesShareEntries(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		var renewed, expired, handOvers samples
		p := w.withWorker(3, func(c *Config) {
			c.Metrics = metrics.New()
			c.Metrics.SessionsRenewed, c.Metrics.SessionsExpired = &renewed, &expired
			c.Metrics.WorkerHandOver = func(string) { handOvers.Add(1) }
		})
		for name := range w.members {
			w.net.Delay(p.leading.name, name, time.Millisecond)
		}
		const batches = 20
		view := p.leading.node.View
		w.until("the heartbeat is set", time.Minute, func() bool { return view().Heartbeat.Timeout > 0 })
		p.renew()
		before := view().Index
		var all sync.WaitGroup
		for i := range batches {
			all.Go(func() {
				answer, err := p.send(sessions.Batch{Uses: []sessions.Use{{Pool: "p", Key: strconv.Itoa(i)}}})
				if err != nil || answer.Uses[0].Code != "" || answer.Index <= before {
					t.Errorf("answer %+v, error %v", answer, err)
				}
			})
		}
		all.Wait()
		if v := view(); v.Index-before > batches/4 || v.MembersOf("p").Chains.Len() != batches {
			t.Errorf("%d entries, %d chains", v.Index-before, v.MembersOf("p").Chains.Len())
		}
		before = view().Index
		for range 6 {
			advance(time.Second)
			p.renew()
		}
		if entries := view().Index - before; entries > 0 {
			t.Errorf("%d entries for renewals", entries)
		}
		p.worker.Stopping = true
		p.renew()
		w.until("the session expires", time.Minute, func() bool { return expired.sum() == 1 })
		if renewed.sum() != 9 || handOvers.sum() != batches {
			t.Errorf("counted %v renewals and %v hand-overs", renewed.sum(), handOvers.sum())
		}
	})
}

// W5: after lease_ttl was shortened, the longer leases are settled, also if only workers have leases.
func TestLeasesOfWorkersSettle(t *testing.T) {
	inBubble(t, func(t *testing.T, w *world) {
		p := w.withWorker(1)
		view := p.leading.node.View
		config, long, changed := view().Config, view().LeaseMax, time.Now()
		config.LeaseTTL = 4 * time.Second
		p.commit(fsm.NewPutConfig(config))
		w.until("only short leases are left", time.Minute, func() bool {
			p.renew()
			return view().LeaseMax == config.LeaseTTL
		})
		if took := time.Since(changed); took < long {
			t.Errorf("leases of %v were settled after %v", long, took)
		}
	})
}

func (s *samples) sum() (sum float64) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, x := range s.list {
		sum += x
	}
	return sum
}
