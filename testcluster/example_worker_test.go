package testcluster_test

import (
	"context"
	"testing"
	"testing/synctest"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// workerFailsOver is a test of a service: when the worker that owns a slot is cut off, the other one must
// take over. The cluster checks that the two never act at the same time.
func workerFailsOver(t *testing.T) {
	serve := func(ctx context.Context, o worker.Ownership) error { // your service
		select {
		case <-o.Yield:
		case <-ctx.Done():
		}
		return nil
	}
	c := testcluster.Start(t, testcluster.Options{Nodes: 1})
	c.CreatePool("jobs", api.PoolPut{Slots: new(4)})
	for range 2 {
		c.StartWorker(worker.Config{Pool: "jobs", Own: serve})
	}
	c.Settle()
	old := c.WaitWorker("jobs-0")
	old.Partition() // or Stop, Kill, Pause
	c.WaitWorker("jobs-0", old)
	c.Heal()
	c.Settle()
}

// A service that runs as workers, and the test that it fails over.
func Example_worker() {
	var t *testing.T // the parameter of your test function
	synctest.Test(t, workerFailsOver)
}
