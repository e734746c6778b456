package assign

import "github.com/holdfast-cluster/holdfast/placement"

// mustShed returns why a worker must give chains away whatever the balance, or "".
func (p *Pool) mustShed(w *worker) placement.YieldCause {
	switch most := p.state.ChainsMaxOf(w.state); {
	case w.owns.chains == 0:
		return ""
	case w.state.Eligibility == placement.Draining:
		return placement.YieldLeaving
	case most > 0 && w.owns.chains > most:
		return placement.YieldConstraint
	case w.failing() != nil && w.strikes() >= w.owns.chains:
		return placement.YieldImpaired
	}
	return ""
}

// shed plans the hand-overs that a worker or a chain needs. Each waits for a sound worker with room, and
// for no cooldown.
func (m *moves) shed() {
	p := m.pool
	for _, id := range p.shedding.UpTo(0, p.shedding.Len()) {
		m.relieve(p.workers[id])
	}
	for _, id := range p.misplaced.Keys() {
		if c := p.index.chains[id]; c.at.live && m.mayGive(c.at) {
			m.moveAway(&c, placement.YieldConstraint)
		}
	}
	if p.full.Len() > 0 && p.rooms > 0 {
		for _, k := range p.classes.Values() {
			if k.vacant > 0 && len(k.require) > 0 {
				m.makeRoom(k)
			}
		}
	}
}

// mayGive reports whether a worker may be asked for one more chain.
func (m *moves) mayGive(w *worker) bool { return m.more() && w.giving < m.pool.budget()/2 }

// relieve takes chains from a worker while it must give some away. Pinned ones leave last.
func (m *moves) relieve(w *worker) {
	p := m.pool
	for _, pinned := range []bool{false, true} {
		if m.shedsNow(w) == "" {
			return
		}
		due := func(id placement.ChainID) bool {
			c := p.index.chains[id]
			return c.at == w && c.from == nil && !p.index.chosen[id] && (c.state == fixed) == pinned
		}
		for _, id := range m.scattered(w, due) {
			cause, c := m.shedsNow(w), p.index.chains[id]
			if cause == "" {
				return
			}
			onTrial := cause == placement.YieldImpaired && m.view.Owner(id).Since > w.failing().Since
			if !onTrial {
				m.moveAway(&c, cause)
			}
		}
	}
}

// shedsNow is [Pool.mustShed], but returns "" if the worker must wait, or its chains would fail elsewhere too.
func (m *moves) shedsNow(w *worker) placement.YieldCause {
	cause := m.pool.mustShed(w)
	futile := cause == placement.YieldImpaired && w.why != "" && !m.pool.runsElsewhere(w)
	if futile || !m.mayGive(w) {
		return ""
	}
	return cause
}

// moveAway hands a chain over to the best sound worker, and reports whether there is one.
func (m *moves) moveAway(c *chain, cause placement.YieldCause) bool {
	p, o := m.pool, m.view.Owner(c.id)
	to := p.best(m.view.Chain(c.id), c, func(w *worker) bool {
		return w != c.at && !w.probation && p.backoff(o, w.id, m.now) == placement.Never
	})
	if to != nil {
		m.add(c, to, cause)
	}
	return to != nil
}

// makeRoom moves other chains off the full workers that the vacant chains of a class require.
func (m *moves) makeRoom(k *class) {
	p, needed := m.pool, k.vacant
	var suited []*worker
	for id := range p.full.Ascend() {
		if w := p.workers[id]; !w.probation && w.state.Unmet(k.require) == "" {
			suited = append(suited, w)
			needed -= w.giving
		}
	}
	for _, w := range suited {
		for _, other := range w.offered.Values() {
			for needed > 0 && other != k && m.mayGive(w) {
				c, ok := p.lightest(w, other)
				if !ok || !m.moveAway(&c, placement.YieldConstraint) {
					break
				}
				needed--
			}
		}
	}
}
