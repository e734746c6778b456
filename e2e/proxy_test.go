//go:build e2e

package e2e

import (
	"context"
	"fmt"
	"io"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/client"
)

const poolWorker = "testdata/poolworker"

// proxyTraffic is steady GETs and POSTs through a proxy, for random keys.
type proxyTraffic struct {
	p        *proxied
	end      context.CancelFunc
	callers  sync.WaitGroup
	answered atomic.Int64

	mu      sync.Mutex
	posted  []string
	failed  []string
	longest time.Duration
}

func (p *proxied) startTraffic() *proxyTraffic {
	const callers, pause = 16, 10 * time.Millisecond
	ctx, end := context.WithCancel(p.t.Context())
	tr := &proxyTraffic{p: p, end: end}
	p.t.Cleanup(tr.callers.Wait)
	for caller := range callers {
		tr.callers.Go(func() {
			web := &http.Client{Transport: new(http.Transport)}
			defer web.CloseIdleConnections()
			for i := 0; ctx.Err() == nil; i++ {
				tr.send(web, "")
				tr.send(web, fmt.Sprintf("%d-%d", caller, i))
				<-time.After(pause)
			}
		})
	}
	return tr
}

// send sends a POST with the body or, without one, a GET.
func (tr *proxyTraffic) send(web *http.Client, body string) {
	method, began := http.MethodPost, time.Now()
	if body == "" {
		method = http.MethodGet
	}
	r, _ := http.NewRequest(method, fmt.Sprintf("http://%s/keys/%d", tr.p.front, rand.Uint32()), strings.NewReader(body))
	resp, err := web.Do(r)
	if err == nil {
		var text []byte
		text, err = io.ReadAll(resp.Body)
		if resp.Body.Close(); resp.StatusCode != http.StatusOK {
			err = fmt.Errorf("%s: %s", resp.Status, text)
		}
	}
	tr.answered.Add(1)
	tr.mu.Lock()
	defer tr.mu.Unlock()
	tr.longest = max(tr.longest, time.Since(began))
	if err != nil {
		tr.failed = append(tr.failed, fmt.Sprintf("%s at %s: %v", method, began.Format(time.StampMilli), err))
	} else if body != "" {
		tr.posted = append(tr.posted, body)
	}
}

// await waits for some more requests.
func (tr *proxyTraffic) await() {
	tr.p.t.Helper()
	goal := tr.answered.Load() + 200
	tr.p.eventually(time.Minute, "requests are answered", func() error {
		if missing := goal - tr.answered.Load(); missing > 0 {
			return fmt.Errorf("%d are missing", missing)
		}
		return nil
	})
}

// stop ends the traffic. No request may have failed, and each POST must have been processed once.
func (tr *proxyTraffic) stop() {
	t := tr.p.t
	t.Helper()
	tr.await()
	tr.end()
	tr.callers.Wait()
	t.Logf("%d requests, %d of them POSTs; %d failed; the longest took %v",
		tr.answered.Load(), len(tr.posted), len(tr.failed), tr.longest.Round(time.Millisecond))
	for _, failure := range tr.failed[:min(len(tr.failed), 10)] {
		t.Error(failure)
	}
	processed := tr.p.printed("post")
	for _, body := range tr.posted {
		if processed[body] != 1 {
			t.Fatalf("POST %s was processed %d times", body, processed[body])
		}
	}
}

// printed counts the lines of the workers that begin with a word, by the rest of the line.
func (p *proxied) printed(word string) map[string]int {
	p.t.Helper()
	out, err := os.ReadFile(filepath.Join(p.dir, "workers.out"))
	if err != nil {
		p.t.Fatal(err)
	}
	counts := map[string]int{}
	for line := range strings.Lines(string(out)) {
		if rest, ok := strings.CutPrefix(line, word+" "); ok {
			counts[strings.TrimSpace(rest)]++
		}
	}
	return counts
}

// settle waits until each chain has an owner that keeps it. It returns
// the owners by chain.
func (p *proxied) settle() (owners map[string]api.Owner) {
	p.t.Helper()
	c, since := p.any(), time.Now()
	quiet := 1200*time.Millisecond + time.Duration(len(p.workers))*50*time.Millisecond
	p.eventually(3*time.Minute, "the owners no longer change", func() error {
		now := map[string]api.Owner{}
		for chain, err := range c.AllChains(p.t.Context(), p.pool) {
			if err != nil || chain.Owner == nil || chain.Owner.State != "active" {
				since = time.Now()
				return fmt.Errorf("a chain has no owner, or one that yields: %w", err)
			}
			now[chain.ID] = *chain.Owner
		}
		if !maps.Equal(now, owners) {
			since = time.Now()
		}
		if owners = now; time.Since(since) < quiet {
			return fmt.Errorf("they have been the same only for %v", time.Since(since))
		}
		return nil
	})
	return owners
}

// workerCount returns the number of workers, which HOLDFAST_WORKERS may set.
func workerCount(small int) int {
	if n, err := strconv.Atoi(os.Getenv("HOLDFAST_WORKERS")); err == nil {
		return n
	}
	return small
}

// TestRollout: all workers of a pool are replaced twice by SIGTERM, a quarter at a time. No GET or POST
// through the proxy may fail, and no stopped worker may be left in any list. `make rollout` has the full size.
func TestRollout(t *testing.T) {
	t.Parallel()
	count := workerCount(4)
	chains, servers := 10*count, 3
	if count < 10 {
		servers = 1 // on a busy machine, elections would keep stopping workers from handing over
	}
	p := bootProxied(t, servers, poolWorker, "shop", api.PoolPut{Slots: &chains}, "shop")
	p.addWorkers(count)
	p.settle()
	before, began := p.printed("own"), time.Now()
	traffic := p.startTraffic()
	for range 2 {
		for left := count; left > 0; {
			step := min(left, max(count/4, 2))
			p.addWorkers(step)
			p.stopWorkers(step)
			left -= step
		}
	}
	took := time.Since(began)
	traffic.stop()
	owners := p.settle()

	listed := map[string]bool{}
	for page := (client.Page{Limit: api.LimitMax}); ; {
		list, err := p.any().Workers(t.Context(), p.pool, page)
		if err != nil {
			t.Fatal(err)
		}
		for _, w := range list.Workers {
			listed[w.Node] = !w.Stopping
		}
		if page.After = string(list.Next); page.After == "" {
			break
		}
	}
	if len(listed) != count {
		t.Errorf("the pool lists %d workers, but %d run", len(listed), count)
	}
	var moves []int
	total := 0
	for chain, grants := range p.printed("own") {
		if !listed[owners[chain].Node] {
			t.Errorf("chain %s is owned by %q, which does not run", chain, owners[chain].Node)
		}
		moves, total = append(moves, grants-before[chain]), total+grants-before[chain]
	}
	if len(moves) != chains || slices.Min(moves) < 2 {
		t.Fatalf("%d of %d chains were owned, with these hand-overs: %v", len(moves), chains, moves)
	}
	t.Logf("%d workers with %d chains were replaced twice in %v", count, chains, took.Round(100*time.Millisecond))
	t.Logf("hand-overs per chain: %.2f on average, at most %d; 2 are needed", float64(total)/float64(chains), slices.Max(moves))

	p.stopWorkers(count)
	if s, err := p.any().Pool(t.Context(), p.pool); err != nil || s.Workers != 0 || s.Vacant != chains {
		t.Errorf("after all workers have stopped, the pool is %+v: %v", s, err)
	}
	p.terminate(p.proxy)
}

// TestOutage: W13, with on_silence continue the service stays up while all servers are down. They are killed
// for longer than a lease, and started again. No request through the running proxy may fail, and no chain may
// change its owner. `make outage` has the full size.
func TestOutage(t *testing.T) {
	t.Parallel()
	count := workerCount(4)
	p := bootProxied(t, 3, poolWorker, "shop", api.PoolPut{Slots: new(10 * count), OnSilence: api.OnSilenceContinue}, "shop")
	// Balance must be done before the outage, and not wait for a cooldown.
	if _, err := p.any().PatchConfig(t.Context(), map[string]any{"owner_cooldown": "1s"}); err != nil {
		t.Fatal(err)
	}
	p.addWorkers(count)
	before := p.settle()
	status, err := p.any().Status(t.Context())
	if err != nil {
		t.Fatal(err)
	}
	lease := time.Duration(status.Owned.LeaseTTL)
	down, err := time.ParseDuration(os.Getenv("HOLDFAST_OUTAGE"))
	if err != nil {
		down = lease
	}
	traffic := p.startTraffic()
	traffic.await()
	for _, i := range p.alive() {
		p.kill(i)
	}
	<-time.After(down)
	traffic.await()
	p.start(1)                            // alone, it does not know which entries of its log are committed
	<-time.After(1500 * time.Millisecond) // the proxy tries each server once a second
	traffic.await()
	p.start(2)
	p.start(3)
	p.leader()
	<-time.After(lease) // a new leader expires no session before
	traffic.stop()
	changed := 0
	for chain, owner := range p.settle() {
		if owner.Token != before[chain].Token {
			changed++
		}
	}
	t.Logf("all servers were down for %v; %d of %d chains of %d workers changed their owner", down, changed, len(before), count)
	if changed > 0 {
		t.Fail()
	}
}
