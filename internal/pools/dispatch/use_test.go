package dispatch_test

import (
	"sync"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/testcluster"
)

// W10: over HTTP, the first use of a key creates its chain, further ones cost no entry, and after an idle
// release or a deletion the next use gets a larger token, at any server.
func TestFirstUse(t *testing.T) {
	bubble(t, 3, api.PoolPut{OnDemand: true, ChainsMax: new(1)}, func(t *testing.T, c *testcluster.Cluster) {
		ctx, leader, caller := t.Context(), c.WaitLeader(), c.Client(follower(c))
		use := func() *api.Lookup {
			found, err := caller.Use(ctx, pool, "ann")
			if err != nil || found.Owner == nil {
				t.Errorf("use: %+v, %v", found, err)
				return &api.Lookup{Owner: new(api.LookupOwner)}
			}
			return found
		}
		if _, err := serve(t, c, leader).Use(ctx, pool, "ann"); codeOf(err) != api.NoWorker {
			t.Errorf("without a worker: %v", err)
		}
		w := join(t, overHTTP(c, leader))
		absent, err := caller.Lookup(ctx, pool, "ann")
		if err != nil || absent.Owner != nil || c.View(leader).Chains.Len() != 0 {
			t.Fatalf("before the first use: %+v, %v", absent, err)
		}

		before := c.View(leader).Index
		var all sync.WaitGroup
		for range 10 {
			all.Go(func() { use() })
		}
		all.Wait()
		first := use()
		if entries := c.View(leader).Index - before; entries != 1 || first.Chain != absent.Chain || first.Owner.Address != "10.0.0.7:8080" {
			t.Errorf("%d entries for %+v", entries, first)
		}
		if _, err := caller.Use(ctx, pool, "bob"); codeOf(err) != api.PoolFull {
			t.Errorf("beyond chains_max: %v", err)
		}

		w.await(1)
		c.Delay(leader, follower(c), 20*time.Millisecond) // the caller's server still sees the old owner
		w.must(w.release(true))
		second := use()
		if second.Owner.Token <= first.Owner.Token {
			t.Errorf("after an idle release: token %d after %d", second.Owner.Token, first.Owner.Token)
		}

		if _, err := caller.DeleteChain(ctx, first.Chain, "test"); err != nil {
			t.Fatal(err)
		}
		if w.must(api.SyncRequest{}); len(w.owned) != 1 || !w.owned[0].Yield {
			t.Fatalf("the deleted chain is listed as %+v", w.owned)
		}
		third := make(chan *api.Lookup, 1)
		go func() { third <- use() }()
		if c.Advance(time.Second); len(third) != 0 {
			t.Error("a use has not waited for the old owner")
		}
		w.must(w.release(false))
		if got := <-third; got.Owner.Token <= second.Owner.Token {
			t.Errorf("after a deletion: token %d after %d", got.Owner.Token, second.Owner.Token)
		}
	})
}

// With slots, a use waits for the owner, and writes nothing.
func TestUseWaitsForOwner(t *testing.T) {
	bubble(t, 1, api.PoolPut{Slots: new(1)}, func(t *testing.T, c *testcluster.Cluster) {
		done, caller := make(chan *api.Lookup, 1), c.Client()
		go func() {
			found, _ := caller.Use(t.Context(), pool, "ann")
			done <- found
		}()
		c.Advance(time.Second)
		w := join(t, overHTTP(c, 1))
		w.await(1)
		began := time.Now()
		if found := <-done; found == nil || found.Owner.Token != w.owned[0].Token || time.Since(began) >= soon {
			t.Errorf("%v after the grant of %+v: %+v", time.Since(began), w.owned, found)
		}
	})
}

// A first use right after a change of leader waits until that has heard from a worker.
func TestUseAfterLeaderChange(t *testing.T) {
	bubble(t, 3, api.PoolPut{OnDemand: true}, func(t *testing.T, c *testcluster.Cluster) {
		s := serve(t, c, follower(c))
		w := join(t, s.sync)
		c.Stop(c.Leader())
		c.WaitLeader()
		renewal := time.AfterFunc(time.Second, func() { w.ask(t.Context(), api.SyncRequest{}) })
		defer renewal.Stop()
		if found, err := s.Use(t.Context(), pool, "ann"); err != nil || found.Owner == nil {
			t.Errorf("%+v, %v", found, err)
		}
	})
}
