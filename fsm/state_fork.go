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
	return f.m.do(v.Index+1, v.Term, &b)
}

// Fork returns an independent copy of the state in constant time, by sharing its trees
// until it writes to them. It is safe to call while the machine continues.
func (v *View) Fork() *Fork {
	s := newState()
	header := v.header()
	if err := s.setHeader(&header); err != nil {
		panic(err) // a view's level is always supported by its build
	}
	s.chains = fork(v.Chains)
	s.nodes = fork(v.Nodes)
	on := v.Usages.(usageTable).nodeIndex //nolint:errcheck,forcetypeassert // immutableView put it there
	s.on = nodeIndex{nodes: fork(on.nodes), age: on.age}
	s.unlisted = unlistedCopies{fork(v.unlisted.byNode), fork(v.unlisted.byChain), fork(v.unlisted.expiring)}
	s.tombstones = fork(v.tombstones)
	s.owners = ownersOf(&v.View)
	s.loads = loadTables{loadsOf(&v.Loads), loadsOf(&v.Averages), v.Averages.Variation}
	s.pools = poolsOf(v)
	s.past = v.past.fork()
	s.scores = v.Scores
	s.openMoves, s.timers, s.chainMemory = v.OpenMoves, v.timers, v.chainMemory
	m := &Machine{state: s}
	m.publish(nil)
	return &Fork{m}
}
