package testcluster_test

import (
	"context"
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

func chainsOf(w *testcluster.Worker) int { return w.Process().Status().Owned }

// W16: a worker that is not ready gets nothing, and keeps what it has. A ready one gets what its limit allows.
//
//race:sample
func TestW16WorkerIsNotReady(t *testing.T) {
	withPool(t, 1, api.PoolPut{Slots: new(4)}, func(t *testing.T, c *testcluster.Cluster, _ *played) {
		w := c.StartWorker(worker.Config{Pool: "p", Own: obey, NotReady: "the cache is cold", ChainsMax: 3})
		c.Settle()
		c.Advance(lease)
		cold := c.View(1).WorkerAt(w.Node()).Condition(placement.WorkerNotReady)
		if w.Process().Status().Starts > 0 || cold == nil || cold.Why != "the cache is cold" {
			t.Fatalf("it has the status %+v, and the condition %+v", w.Process().Status(), cold)
		}
		w.Process().SetReady()
		c.WaitFor("it gets chains", time.Second, func() bool { return chainsOf(w) == 3 })
		w.Process().SetNotReady("busy")
		c.Advance(lease)
		c.Settle()
		if s := w.Process().Status(); s.Owned != 3 || s.Starts != 3 {
			t.Errorf("it has the status %+v", s)
		}
	})
}

// W16: after an outage of the servers, chains return to their workers, and nothing counts as a failure.
//
//race:sample
func TestW16ChainsReturnAfterOutage(t *testing.T) {
	const slots = 9
	withPool(t, 1, api.PoolPut{Slots: new(slots)}, func(t *testing.T, c *testcluster.Cluster, _ *played) {
		for range 3 {
			c.StartWorker(worker.Config{Pool: "p", Own: obey})
		}
		owners := func() (list []*testcluster.Worker) {
			c.Settle()
			c.Advance(3 * time.Second) // for the rebalancer
			for i := range slots {
				list = append(list, c.WaitWorker(fmt.Sprint("p-", i)))
			}
			return list
		}
		before := owners()
		c.Kill(1)
		c.Advance(2 * lease)
		if c.WorkerOf("p-0") != nil {
			t.Fatal("a chain has outlasted the lease")
		}
		c.Restart(1)
		if after := owners(); !slices.Equal(before, after) {
			t.Errorf("the owners were %v, and are %v", before, after)
		}
		for _, w := range c.Workers() {
			if s, known := w.Process().Status(), c.View(1).WorkerAt(w.Node()); s.Failures > 0 || len(known.Conditions) > 0 {
				t.Errorf("%s has the status %+v, and the conditions %+v", w, s, known.Conditions)
			}
		}
	})
}

// W16: a worker whose service keeps failing, however slowly, loses its chains to a sound one. Operators see
// the error, and only the sound worker is ready.
//
//race:sample
func TestW16WorkerFails(t *testing.T) {
	const slots = 8
	fails := func(ctx context.Context, o worker.Ownership) error {
		ctx, cancel := context.WithTimeout(ctx, 12*time.Second)
		defer cancel()
		_ = obey(ctx, o)
		return errors.New("the disk is full")
	}
	withPool(t, 1, api.PoolPut{Slots: new(slots)}, func(t *testing.T, c *testcluster.Cluster, _ *played) {
		sound := c.StartWorker(worker.Config{Pool: "p", Own: obey})
		broken := c.StartWorker(worker.Config{Pool: "p", Own: fails})
		var failing *placement.Condition
		c.WaitFor("the worker counts as failing", 2*time.Minute, func() bool {
			if w := c.View(1).WorkerAt(broken.Node()); w != nil {
				failing = w.Condition(placement.WorkerFailing)
			}
			return failing != nil
		})
		if !strings.Contains(failing.Why, "the disk is full") {
			t.Errorf("it fails because %q", failing.Why)
		}
		c.WaitFor("the sound worker has all chains", 15*time.Second, func() bool { return chainsOf(sound) == slots })
		for range 30 {
			c.Advance(time.Second)
			if s := broken.Process().Status(); s.Owned > 1 || s.Ready || !sound.Process().Status().Ready {
				t.Fatalf("the broken worker has the status %+v, and the other %+v", s, sound.Process().Status())
			}
		}
	})
}
