package testcluster_test

import (
	"fmt"
	"math/rand/v2"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/testcluster"
	"github.com/holdfast-cluster/holdfast/worker"
)

// workerFaults breaks the workers of a pool, beside the faults of the nodes. It has its own random
// numbers.
type workerFaults struct {
	n       *nemesis
	rng     *rand.Rand
	workers [2]*testcluster.Worker
}

func (n *nemesis) startWorkers(seed int64) *workerFaults {
	f := &workerFaults{n: n, rng: rand.New(rand.NewPCG(uint64(seed), 8))}
	silence := api.NullString(api.OnSilenceStop)
	if seed%4 == 0 {
		silence = api.OnSilenceContinue
	}
	n.CreatePool("jobs", api.PoolPut{Slots: new(4), OnSilence: silence})
	for i := range f.workers {
		f.start(i)
	}
	return f
}

func (f *workerFaults) start(i int) {
	f.workers[i] = f.n.StartWorker(worker.Config{Pool: "jobs", Own: obey})
}

// step ends the fault of one worker, and may cause another.
func (f *workerFaults) step() {
	i := f.rng.IntN(len(f.workers))
	w := f.workers[i]
	w.Heal()
	w.Resume()
	faults := []struct {
		name  string
		cause func()
	}{
		{"is replaced", func() { f.start(i); w.Stop() }},
		{"is killed", func() { w.Kill(); f.start(i) }},
		{"is paused", w.Pause},
		{"is cut off", func() { w.Partition() }},
		{"loses two nodes", func() { w.Partition(1, 2) }},
		{"hears nothing", func() { w.CutAnswers() }},
		{"is not heard", func() { w.CutRequests() }},
	}
	if k := f.rng.IntN(2 * len(faults)); k < len(faults) {
		f.n.logf("worker %s %s", w, faults[k].name)
		faults[k].cause()
	}
}

// end ends the faults, and checks that the chains find owners. Then it removes the workers and the pool, so
// that they cost nothing while the nodes settle.
func (f *workerFaults) end() {
	for _, w := range f.workers {
		w.Heal()
		w.Resume()
	}
	for i := range 4 {
		f.n.WaitWorker(fmt.Sprint("jobs-", i))
	}
	for _, w := range f.workers {
		w.Stop()
	}
	f.n.WaitFor("no session is left", time.Minute, func() bool { return f.n.View(f.n.WaitLeader()).Workers.Len() == 0 })
	if _, err := f.n.Client().DeletePool(f.n.t.Context(), "jobs", "nemesis"); err != nil {
		f.n.t.Error(err)
	}
}
