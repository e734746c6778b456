package fsm

// Fork is an independent copy of the state, used to try out a change. It has no history,
// remembers no requests, and never expires tombstones. It must be used by one goroutine.
type Fork struct{ m *Machine }

// View returns the state after the last batch.
func (f *Fork) View() *View { return f.m.View() }

// Apply applies a batch like the next log entry. It may have any size; larger batches copy
// less per operation.
func (f *Fork) Apply(b Batch) []Result {
	v := f.View()
	return f.m.applyBatch(v.Index+1, v.Term, &b)
}

// Fork returns an independent copy of the state in constant time, by sharing its trees
// until it writes to them. It is safe to call while the machine continues.
func (v *View) Fork() *Fork {
	s := newState()
	header := v.header()
	if err := s.setHeader(&header); err != nil {
		panic(err) // a view's level is always supported by its build
	}
	s.chains = forkTree(v.Chains)
	s.nodes = forkTree(v.Nodes)
	on := v.Usages.(usageTable).nodeIndex //nolint:errcheck,forcetypeassert // immutableView put it there
	s.byNode = nodeIndex{nodes: forkTree(on.nodes), viewGen: on.viewGen}
	s.unlisted = v.unlisted.fork()
	s.tombstones = forkTree(v.tombstones)
	s.owners = forkOwners(&v.View)
	s.loads = loadTables{forkLoads(&v.Loads), forkLoads(&v.Averages), v.Averages.Variation}
	s.pools = forkPools(v)
	s.versions = v.versions.fork()
	s.scores = v.Scores
	s.openMoves, s.timersUntil, s.chainMemory = v.OpenMoves, v.timersUntil, v.chainMemory
	m := &Machine{state: s}
	m.publish(nil)
	return &Fork{m}
}
