package fsm

import (
	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/placement"
)

// poolTable has the pools and the sessions of their workers. members, sessions and workerMemory are
// derived and never encoded.
type poolTable struct {
	all             tree[placement.PoolID, *placement.Pool]
	workers         tree[placement.Incarnation, *placement.Worker]
	grantsSuspended bool                              // see placement.View.PoolsHeld
	formerChains    tree[placement.ChainID, struct{}] // see placement.View.FormerPoolChains

	members      tree[placement.PoolID, *poolMembers]
	sessions     tree[string, placement.Incarnation] // by sessionKey
	workerMemory int64                               // the part of state.chainMemory that sessions take
	viewGen      uint64                              // advances with each view
}

// poolMembers lists the chains and workers of one pool.
type poolMembers struct {
	viewGen           uint64 // if it differs from poolTable.viewGen, a view shares this entry
	chains            tree[placement.ChainID, struct{}]
	workers           tree[placement.Incarnation, struct{}]
	restrictedWorkers tree[placement.Incarnation, struct{}] // workers that are cordoned or draining, or have a condition
}

func (m *poolMembers) view() placement.PoolMembers {
	return placement.PoolMembers{Chains: m.chains, Workers: m.workers, Troubled: m.restrictedWorkers}
}

func newPoolTable() poolTable {
	return poolTable{
		all: new(btree.Map[placement.PoolID, *placement.Pool]), workers: new(btree.Map[placement.Incarnation, *placement.Worker]),
		formerChains: new(btree.Map[placement.ChainID, struct{}]), members: new(btree.Map[placement.PoolID, *poolMembers]),
		sessions: new(btree.Map[string, placement.Incarnation]),
	}
}

// copyTo adds an immutable copy of the table to a view.
func (p *poolTable) copyTo(v *View) {
	v.Pools, v.Members, v.Workers, v.FormerPoolChains = nil, nil, nil, nil // drop the mutable tables
	if p.all.Len()+p.formerChains.Len() == 0 {
		return
	}
	p.viewGen++
	shown := *p
	shown.all, shown.workers, shown.formerChains = copyTree(p.all), copyTree(p.workers), copyTree(p.formerChains)
	shown.members, shown.sessions = copyTree(p.members), copyTree(p.sessions)
	v.pools = &shown
	if p.all.Len() > 0 {
		v.Pools, v.Members, v.Workers = shown.all, membersTable{shown.members}, shown.workers
	}
	if p.formerChains.Len() > 0 {
		v.FormerPoolChains = shown.formerChains
	}
}

// forkPools returns a writable copy of a view's table.
func forkPools(v *View) poolTable {
	if v.pools == nil {
		p := newPoolTable()
		p.grantsSuspended = v.PoolsHeld
		return p
	}
	p := *v.pools
	p.all, p.workers, p.formerChains = forkTree(p.all), forkTree(p.workers), forkTree(p.formerChains)
	p.members, p.sessions = forkTree(p.members), forkTree(p.sessions)
	return p
}

// membersOf returns the members of a pool, which must exist. The result is read-only; use writableMembers
// to change it.
func (p *poolTable) membersOf(id placement.PoolID) *poolMembers {
	m, _ := p.members.Get(id)
	return m
}

// writableMembers returns the members of a pool for writing, and creates the entry if needed.
func (p *poolTable) writableMembers(id placement.PoolID) *poolMembers {
	m := p.membersOf(id)
	switch {
	case m == nil:
		type sessions = btree.Map[placement.Incarnation, struct{}]
		m = &poolMembers{p.viewGen, new(btree.Map[placement.ChainID, struct{}]), new(sessions), new(sessions)}
	case m.viewGen != p.viewGen:
		m = &poolMembers{p.viewGen, forkTree(m.chains), forkTree(m.workers), forkTree(m.restrictedWorkers)}
	default:
		return m
	}
	p.members.Set(id, m)
	return m
}

func sessionKey(pool placement.PoolID, process placement.ProcessHash) string {
	return string(process[:]) + string(pool)
}

// SessionOf returns the session of a process in a pool, or nil if it has none.
func (v *View) SessionOf(pool placement.PoolID, process placement.ProcessHash) *placement.Worker {
	if v.pools == nil {
		return nil
	}
	id, _ := v.pools.sessions.Get(sessionKey(pool, process))
	return v.Worker(id)
}

func (s *state) pool(id placement.PoolID) *placement.Pool {
	p, _ := s.pools.all.Get(id)
	return p
}

func (s *state) worker(id placement.Incarnation) *placement.Worker {
	w, _ := s.pools.workers.Get(id)
	return w
}

// setPool stores a pool without a new revision.
func (s *state) setPool(p *placement.Pool) {
	if _, replaced := s.pools.all.Set(p.ID, p); !replaced {
		s.pools.writableMembers(p.ID)
		s.chainMemory += poolMemory
	}
}

// dropPool removes a pool that has neither chains nor workers.
func (s *state) dropPool(id placement.PoolID) {
	s.pools.all.Delete(id)
	s.pools.members.Delete(id)
	s.chainMemory -= poolMemory
}

// addWorker stores a new session.
func (s *state) addWorker(w *placement.Worker) {
	s.pools.workers.Set(w.ID, w)
	s.pools.sessions.Set(sessionKey(w.Pool, w.Process), w.ID)
	s.pools.writableMembers(w.Pool).workers.Set(w.ID, struct{}{})
	if w.Eligibility != "" || len(w.Conditions) > 0 {
		s.pools.writableMembers(w.Pool).restrictedWorkers.Set(w.ID, struct{}{})
	}
	s.addWorkerMemory(memoryOfWorker(w))
}

// dropWorker removes a session.
func (s *state) dropWorker(w *placement.Worker) {
	s.pools.workers.Delete(w.ID)
	s.pools.sessions.Delete(sessionKey(w.Pool, w.Process))
	s.pools.writableMembers(w.Pool).workers.Delete(w.ID)
	s.pools.writableMembers(w.Pool).restrictedWorkers.Delete(w.ID)
	s.addWorkerMemory(-memoryOfWorker(w))
}

func (s *state) addWorkerMemory(bytes int64) {
	s.chainMemory += bytes
	s.pools.workerMemory += bytes
}

// addChainToPool lists a new chain in its pool, if it has one.
func (s *state) addChainToPool(c *placement.Chain) {
	if c.Spec.Pool != "" {
		s.pools.writableMembers(c.Spec.Pool).chains.Set(c.ID, struct{}{})
		s.chainMemory += int64(len(c.Key))
	}
}

// removeChainFromPool reverses addChainToPool for a chain that is deleted.
func (s *state) removeChainFromPool(c *placement.Chain) {
	if c.Spec.Pool == "" {
		return
	}
	s.pools.writableMembers(c.Spec.Pool).chains.Delete(c.ID)
	s.chainMemory -= int64(len(c.Key))
	if s.pools.grantsSuspended {
		s.pools.formerChains.Set(c.ID, struct{}{})
	}
}

// membersTable implements placement.Table for the members of pools.
type membersTable struct {
	all tree[placement.PoolID, *poolMembers]
}

func (t membersTable) Get(id placement.PoolID) (placement.PoolMembers, bool) {
	m, ok := t.all.Get(id)
	if !ok {
		return placement.PoolMembers{}, false
	}
	return m.view(), true
}

func (t membersTable) Len() int { return t.all.Len() }

func (t membersTable) Ascend(pivot placement.PoolID, visit func(placement.PoolID, placement.PoolMembers) bool) {
	t.all.Ascend(pivot, func(id placement.PoolID, m *poolMembers) bool {
		return visit(id, m.view())
	})
}
