package testcluster

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// CreatePool creates a pool, or fails the test. With slots, its chains are POOL-0, POOL-1 and so on.
func (c *Cluster) CreatePool(name string, put api.PoolPut) {
	c.t.Helper()
	if _, err := c.Client().PutPool(c.t.Context(), name, put); err != nil {
		c.t.Fatalf("testcluster: CreatePool: %v", err)
	}
}

// Workers returns all workers that were started, running or not, oldest first.
func (c *Cluster) Workers() []*Worker {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.workers)
}

// WorkerOf returns the worker whose service owns the chain now: its Own callback is running, with a context
// that has not ended. If several workers own the chain at once, it returns the latest. It returns nil if no
// worker owns the chain.
func (c *Cluster) WorkerOf(chain string) *Worker {
	host := string(c.ownerTracker.Owner(placement.ChainID(chain)))
	for _, w := range c.Workers() {
		if w.host == host {
			return w
		}
	}
	return nil
}

// WaitWorker waits until the service of a worker, other than those in except, owns the chain. It returns
// the worker.
func (c *Cluster) WaitWorker(chain string, except ...*Worker) *Worker {
	c.t.Helper()
	var owner *Worker
	c.waitOwned(chain, true, fmt.Sprintf("a worker other than %v owns chain %s", except, chain), func() bool {
		owner = c.WorkerOf(chain)
		return owner != nil && !slices.Contains(except, owner)
	})
	return owner
}

// whyPoolsUnsettled returns why the sessions or the chains of pools have not settled, or "".
func (c *Cluster) whyPoolsUnsettled(v *fsm.View, leader int) (why string) {
	sessions := map[placement.NodeID]*Worker{}
	for _, w := range c.Workers() {
		if pool := v.Pool(w.pool); pool == nil || pool.Deleted || !w.Running() || !c.canReachLeader(w, leader) {
			continue
		}
		if v.WorkerAt(w.Node()) == nil {
			return fmt.Sprintf("worker %s is running, but has no session", w)
		}
		sessions[w.Node()] = w
	}
	if v.Workers == nil || v.Owners == nil {
		return ""
	}
	v.Workers.Ascend(0, func(_ placement.Incarnation, w *placement.Worker) bool {
		if sessions[w.Node()] == nil {
			why = fmt.Sprintf("session %s has no worker that is running and reachable", w.Node())
		}
		return why == ""
	})
	v.Owners.Ascend("", func(id placement.ChainID, o *placement.Owner) bool {
		switch {
		case o.Pool == "" || why != "":
		case o.Vacant() && awaitsGrant(v, id, sessions):
			why = fmt.Sprintf("chain %s has no owner yet", id)
		case !o.Vacant() && o.Yielding != "":
			why = fmt.Sprintf("worker %s is handing over chain %s", o.Node, id)
		case !o.Vacant() && (sessions[o.Node] == nil || sessions[o.Node] != c.WorkerOf(string(id))):
			why = fmt.Sprintf("the service of worker %s does not run for chain %s", o.Node, id)
		}
		return why == ""
	})
	return why
}

// awaitsGrant reports whether one of the workers can get the vacant chain without help from the test. It
// also returns true while View.PoolsHeld or a [placement.Brake] blocks grants, because both expire by
// themselves.
func awaitsGrant(v *fsm.View, id placement.ChainID, sessions map[placement.NodeID]*Worker) bool {
	chain := v.Chain(id)
	for node := range sessions {
		w := v.WorkerAt(node)
		if chain == nil || w == nil || w.Pool != chain.Spec.Pool {
			continue
		}
		if v.PoolsHeld || v.Pool(w.Pool).Brake.Engaged(v.Now) || v.MayGrant(chain, w).OK() {
			return true
		}
	}
	return false
}

// canReachLeader reports whether a worker can talk to a node that can talk to the leader.
func (c *Cluster) canReachLeader(w *Worker, leader int) bool {
	return !w.paused() && slices.ContainsFunc(c.allMembers(), func(m *member) bool {
		c.mu.Lock()
		isCut := w.cutLinks[linkDirection{m.number, false}] || w.cutLinks[linkDirection{m.number, true}]
		c.mu.Unlock()
		return !isCut && m.running() && c.Connected(leader, m.number)
	})
}

// checkWorkerExits fails the test if a worker has ended by itself.
func (c *Cluster) checkWorkerExits() {
	c.t.Helper()
	for _, w := range c.Workers() {
		if !w.Running() && !w.exitExpected {
			c.failf("worker %s has ended by itself: %v", w, w.Ended())
		}
	}
}
