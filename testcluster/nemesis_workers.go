package testcluster

import "slices"

// runningWorkers returns the workers that have not ended.
func (n *nemesis) runningWorkers() []*Worker {
	return slices.DeleteFunc(slices.Clone(n.Workers()), func(w *Worker) bool { return !w.Running() })
}

// breakWorker picks a random worker and ends its faults. Half of the time, it then gives that worker a new
// fault.
func (n *nemesis) breakWorker() {
	running := n.runningWorkers()
	if len(running) == 0 {
		return
	}
	w := running[n.rng.IntN(len(running))]
	w.Heal()
	w.Resume()
	faults := []func(){
		func() {
			n.StartWorker(w.cfg)
			w.Stop()
		},
		func() {
			w.Kill()
			n.StartWorker(w.cfg)
		},
		w.Pause,
		func() { w.Partition() },
		func() { w.Partition(n.Nodes()[:min(2, n.Len())]...) },
		func() { w.CutAnswers() },
		func() { w.CutRequests() },
	}
	if k := n.rng.IntN(2 * len(faults)); k < len(faults) {
		faults[k]()
	}
}

// healWorkers ends the faults of all workers.
func (n *nemesis) healWorkers() {
	for _, w := range n.runningWorkers() {
		w.Heal()
		w.Resume()
	}
}
