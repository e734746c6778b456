package backup_test

import (
	"context"
	"testing"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/backup"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

func (w *world) pool(id string, put api.PoolPut) {
	w.t.Helper()
	_, err := w.api.PutPool(w.t.Context(), id, put)
	must(w.t, err)
}

// startWorker starts a worker that keeps its chains until it is asked for them.
func (w *world) startWorker(pool string) {
	w.StartWorker(worker.Config{Pool: pool, Own: func(ctx context.Context, o worker.Ownership) error {
		select {
		case <-ctx.Done():
		case <-o.Yield:
		}
		return nil
	}})
}

// pooled waits until all chains have an owner, and returns them.
func (w *world) pooled() (all []api.Chain) {
	w.t.Helper()
	w.WaitFor("all chains have an owner", time.Minute, func() bool { return w.status().Pools.Vacant == 0 })
	for c, err := range w.api.AllChains(w.t.Context(), "") {
		must(w.t, err)
		all = append(all, *c)
	}
	return all
}

// useKey returns the chain of a key, and creates it as soon as a worker can take it.
func (w *world) useKey(pool, key string) (chain string) {
	w.t.Helper()
	w.WaitFor("the key has an owner", time.Minute, func() bool {
		found, err := w.api.Use(w.t.Context(), pool, key)
		if err == nil {
			chain = found.Chain
		}
		return err == nil
	})
	return chain
}

// A restore brings back pools with their settings and all their chains, those on demand with their keys.
// It ends the saved sessions, and new workers get larger tokens (W6). Single chains come back if their
// pool exists, and keep their owner.
func TestRestorePools(t *testing.T) {
	t.Parallel()
	dir, want := t.TempDir(), backup.Pools{Total: 2, Chains: 4, Workers: 2}
	var chains []api.Chain
	var pools []api.Pool
	var keyed string
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
		w.pool("jobs", api.PoolPut{Slots: new(2), Settings: &api.PoolSettings{Weight: new(2.0), WorkersMin: new(1)}})
		w.pool("rooms", api.PoolPut{OnDemand: true, OnSilence: api.OnSilenceContinue, ChainsMax: new(9)})
		_, err := w.api.CordonWorker(w.t.Context(), "jobs", "old", api.WorkerAct{Absent: true})
		must(w.t, err)
		w.spec("billing", api.Spec{Pool: "jobs", Labels: map[string]string{"a": "b"}})
		w.startWorker("jobs")
		w.startWorker("rooms")
		keyed, chains, pools = w.useKey("rooms", "lobby"), w.pooled(), w.status().Pools.List
		if saved := w.save(); saved.Pools != want || saved.Backup.Chains != 4 || saved.Backup.External != 0 {
			w.t.Errorf("saved %+v", saved)
		}
		verify(w.t, dir, 1)
	})
	run(t, dir, testcluster.Options{Nodes: 1}, func(w *world) {
		t := w.t
		one := func(id string) error {
			_, err := backup.RestoreChain(t.Context(), w.api, dir, id, w.confirmed())
			return err
		}
		wantError(t, one("billing"), "pool jobs, which this cluster does not have")
		w.pool("empty", api.PoolPut{OnDemand: true})
		_, err := w.tryRestore()
		wantError(t, err, `it has pool "empty"`)
		_, err = w.api.DeletePool(t.Context(), "empty", "test")
		must(t, err)

		if done := w.restore(); done.Pools != want || w.status().Pools.Workers != 0 {
			t.Errorf("restored %+v; now %+v", done, w.status().Pools)
		}
		if w.View(1).Pool("jobs").Holds.Of("old") == "" {
			t.Error("the hold of a name is lost")
		}
		w.startWorker("jobs")
		w.startWorker("rooms")
		now := w.pooled()
		if diff := cmp.Diff(pools, w.status().Pools.List); diff != "" || len(now) != len(chains) {
			t.Fatalf("%d chains; pools (-saved +restored):\n%s", len(now), diff)
		}
		for i, c := range now {
			if was := chains[i]; c.ID != was.ID || c.Key != was.Key || !cmp.Equal(c.Spec, was.Spec) || c.Owner.Token <= was.Owner.Token {
				t.Errorf("restored %+v with %+v, saved %+v with %+v", c, c.Owner, was, was.Owner)
			}
		}

		w.spec("billing", api.Spec{Pool: "jobs"})
		must(t, one("billing"))
		if c := w.chain("billing"); c.Spec.Labels["a"] != "b" || c.Owner.Token != now[0].Owner.Token {
			t.Errorf("after its own restore: %+v, %+v", c.Spec, c.Owner)
		}
		w.delete("billing")
		must(t, one("billing"))
		w.delete("billing")
		w.spec("billing", api.Spec{Desired: new(1)})
		wantError(t, one("billing"), "in no pool now, and in pool jobs in the backup")
		w.delete(keyed)
		wantError(t, one(keyed), `on demand for the key "lobby"`)
	})
}
