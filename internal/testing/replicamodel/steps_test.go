package replicamodel

// step is something that the machine x, or the leader about x, may do. It reports whether that is possible.
// If not, it changes nothing.
type step struct {
	name string
	do   func(m *model, s *state, x, arg int) bool
	args int // arg is below it; peer = it is a machine
	lots int // how likely it is in a schedule
}

const peer = -1

var steps = []step{
	{"end", (*model).end, 1, 1},
	{"yield", (*model).yield, 1, 1},
	{"restart", (*model).restart, 4, 1},
	{"drop", (*model).drop, 1, 4},
	{"grant", (*model).grant, 2, 16},
	{"enter", (*model).enter, 1, 4},
	{"leave", (*model).leave, 1, 2},
	{"read", (*model).read, 2, 16},
	{"catch-up", (*model).catchUp, 1, 16},
	{"attach", (*model).attach, peer, 10},
	{"detach", (*model).detach, peer, 4},
	{"note", (*model).note, peer, 16},
	{"ask", (*model).ask, peer, 16},
	{"write", (*model).write, 1, 4},
	{"stream", (*model).stream, 1, 16},
	{"resync", (*model).resync, 1, 10},
	{"answer", (*model).answer, 1, 16},
}

// The leader.

// end commits the end of the present token: it was given back, or its lease has expired.
func (m *model) end(s *state, _, _ int) bool {
	e := *s.now()
	if e.vacant || s.used.ends == m.limit.ends {
		return false
	}
	s.used.ends++
	e.vacant = true
	s.commit(e)
	return true
}

// grant chooses a primary, with x as the successor. With alone, no other node can own the chain.
func (m *model) grant(s *state, x, alone int) bool {
	if alone == 1 {
		return m.grantAmong(s, x, only(x))
	}
	return m.grantAmong(s, x, ^group(0))
}

func (m *model) grantAmong(s *state, successor int, able group) bool {
	e := *s.now()
	if !e.vacant {
		return false
	}
	winner, sealed := m.choose(s, successor, able)
	switch {
	case winner < 0:
		return false
	case e.members == 0:
		e.members = sealed
	case m.flaw == grantDropsPrimary && int(e.primary) != winner:
		e.members &^= only(int(e.primary))
	}
	e.token, e.vacant, e.primary, e.from = e.token+1, false, uint8(winner), s.standings[winner].at
	s.commit(e)
	return true
}

// enter makes x a member. The standing that the leader acts on may be old, so x may be in any state.
func (m *model) enter(s *state, x, _ int) bool {
	e := *s.now()
	if e.vacant || e.members.has(x) || s.used.changes == m.limit.changes {
		return false
	}
	s.used.changes++
	if c := &s.machines[x]; m.flaw == newCopyIsLost && c.length == 0 {
		c.lost = true
	}
	e.members |= only(x)
	s.commit(e)
	return true
}

// leave commits the last request of x that members leave.
func (m *model) leave(s *state, x, _ int) bool {
	e, r := *s.now(), &s.standings[x]
	if r.detached&e.members == 0 ||
		(e.vacant || r.token != e.token) && m.flaw != leaveUnderEndedToken ||
		r.revision != e.revision && m.flaw != leaveAtAnyRevision {
		return false
	}
	e.members &^= r.detached
	r.detached, r.token, r.revision = 0, 0, 0
	s.commit(e)
	return true
}

// A node.

// read acts on the next entry of the log, or again on the last one that the node has seen.
func (m *model) read(s *state, x, next int) bool {
	index := s.machines[x].seen + uint8(next)
	if index > s.last {
		return false
	}
	m.act(s, x, index)
	return true
}

// catchUp acts on the present state, and skips the entries before it.
func (m *model) catchUp(s *state, x, _ int) bool {
	m.act(s, x, s.last)
	return true
}

// act gives the copy on x the role that an entry asks for.
func (m *model) act(s *state, x int, index uint8) {
	c, e := &s.machines[x], &s.log[index]
	revised := s.log[c.seen].revision != e.revision
	c.seen = index
	member := e.members.has(x) || m.flaw == attachOutsider
	if !e.members.has(x) && c.length == 0 {
		c.lost, c.full = false, 0
	}
	switch {
	case e.vacant:
		if m.flaw != positionsWithoutSeals {
			c.stop()
		}
		m.report(s, x, e.token)
	case c.leads == e.token:
		for i := range c.links {
			if l := &c.links[i]; !e.members.has(i) && m.flaw != attachOutsider && m.flaw != leaveWhileAttached {
				*l = link{}
			} else if revised && l.stage == asked {
				l.stage = noted
			}
		}
	case c.follows == e.token && (member || m.flaw == leaveWhileAttached):
	default:
		c.stop()
		switch {
		case e.token <= c.spent:
		case int(e.primary) == x:
			m.promote(s, x, e)
		case member:
			c.follows = e.token
		}
	}
}

func (c *machine) stop() { c.leads, c.follows, c.full, c.links = 0, 0, 0, [machinesMax]link{} }

// report tells the leader a seal. That a copy has no position may arrive later than anything else.
func (m *model) report(s *state, x int, token uint8) {
	if c, told := &s.machines[x], &s.standings[x]; (!c.lost || m.flaw == emptiedHasPosition) && token >= told.sealed {
		told.sealed, told.at = token, c.position()
	}
}

// promote is tried once for each token.
func (m *model) promote(s *state, x int, e *entry) {
	c := &s.machines[x]
	c.spent = e.token
	if (c.lost && m.flaw != emptiedHasPosition || c.position() != e.from) && m.flaw != promoteUnchecked {
		return
	}
	c.leads, s.promoted = e.token, max(s.promoted, e.token)
	c.append(record{token: e.token})
}

// yield makes a primary seal its own token, before the end of that is committed.
func (m *model) yield(s *state, x, _ int) bool {
	c := &s.machines[x]
	token := c.leads
	if m.flaw == sealBeforeEnd {
		token = max(token, c.follows)
	}
	if token == 0 || s.used.ends == m.limit.ends {
		return false
	}
	c.stop()
	c.spent = token
	m.report(s, x, token)
	return true
}

// What a restart includes besides the copy's server.
const (
	withDisk = 1 << iota
	withAgent
)

// restart starts the server of x again, sealed.
func (m *model) restart(s *state, x, with int) bool {
	if s.used.restarts == m.limit.restarts {
		return false
	}
	s.used.restarts++
	c, e := &s.machines[x], *s.now()
	led := c.leads
	c.stop()
	if with&withAgent != 0 {
		c.seen, c.spent = s.last, 0
		if int(e.primary) == x { // that token belongs to the earlier process
			c.spent = e.token
		}
	}
	if with&withDisk != 0 {
		for write := range s.losses {
			if c.writes(c.length).has(write) {
				s.losses[write]++
			}
		}
		c.disk, c.lost, s.wiped = disk{}, s.log[c.seen].members.has(x), true
		switch {
		case m.flaw == sealOnDisk && with&withAgent != 0 && c.spent == 0 && e.members != 0:
			c.seen = s.last - 1
		case m.flaw == emptiedLeaves && int(e.primary) != x:
			e.members &^= only(x)
			s.commit(e)
		}
	}
	if m.flaw == primaryResumes {
		c.leads = led
	}
	return true
}

// drop deletes a copy that is no member, as far as its node knows.
func (m *model) drop(s *state, x, _ int) bool {
	c := &s.machines[x]
	if e := &s.log[c.seen]; e.vacant || e.members.has(x) || c.length == 0 {
		return false
	}
	c.stop()
	c.disk, c.lost = disk{}, false
	return true
}

// A primary's node. Each of these is a step of its own, and anything may happen in between.

// attach lets a member connect, also one that was about to leave.
func (m *model) attach(s *state, x, y int) bool {
	c := &s.machines[x]
	l := &c.links[y]
	if c.leads == 0 || x == y || l.attached ||
		!s.log[c.seen].members.has(y) && m.flaw != attachOutsider || l.stage == asked && m.flaw != attachAfterAsking {
		return false
	}
	*l = link{attached: true}
	return true
}

// detach begins to let the member y go. What y has confirmed still counts for the answers to clients.
func (m *model) detach(s *state, x, y int) bool {
	c := &s.machines[x]
	l := &c.links[y]
	if c.leads == 0 || x == y || l.stage != staying || !s.log[c.seen].members.has(y) || s.used.changes == m.limit.changes {
		return false
	}
	s.used.changes++
	l.stage = detached
	if m.flaw == noteBeforeDetach {
		l.noted = c.length
	} else if m.flaw != leaveWhileAttached {
		l.attached = false
	}
	return true
}

func (m *model) note(s *state, x, y int) bool {
	c := &s.machines[x]
	l := &c.links[y]
	if l.stage != detached {
		return false
	}
	l.stage = noted
	if m.flaw == noteBeforeDetach {
		l.attached = false
	} else {
		l.noted = c.length
	}
	return true
}

// ask tells the leader that y may leave, once k others have all that y may have confirmed.
func (m *model) ask(s *state, x, y int) bool {
	c := &s.machines[x]
	l := &c.links[y]
	if l.stage != noted {
		return false
	}
	others := c.confirmations(l.noted, true)
	if l.attached && l.confirmed >= l.noted {
		others--
	}
	if others < m.acks && m.flaw != leaveUnconfirmed {
		return false
	}
	l.stage = asked
	r := &s.standings[x]
	r.detached, r.token, r.revision = 0, c.leads, s.log[c.seen].revision
	for i := range c.links {
		if c.links[i].stage == asked {
			r.detached |= only(i)
		}
	}
	return true
}

// confirmations counts the replicas that have confirmed an offset: all, or those that are still attached.
func (c *machine) confirmations(offset uint8, attached bool) (count int) {
	for _, l := range c.links {
		if l.confirmed >= offset && (l.attached || !attached) {
			count++
		}
	}
	return count
}

// The software.

func (m *model) write(s *state, x, _ int) bool {
	c := &s.machines[x]
	if c.leads == 0 || s.used.writes == m.limit.writes {
		return false
	}
	s.used.writes++
	c.append(record{c.leads, s.used.writes})
	return true
}

// answer lets clients rely on all that k replicas have, once these also have the token.
func (m *model) answer(s *state, x, _ int) bool {
	c := &s.machines[x]
	for offset := c.length; c.leads != 0 && offset > 0; offset-- {
		if c.records[offset-1].token != c.leads && m.flaw != serveBeforeToken {
			break
		}
		if c.confirmations(offset, false) >= m.acks {
			before := s.confirmed
			s.confirmed |= c.writes(offset)
			return s.confirmed != before
		}
	}
	return false
}

// stream cuts off what the primary does not have, or else copies one record.
func (m *model) stream(s *state, x, _ int) bool {
	return m.receive(s, x, func(c, primary *machine) {
		shared := disk{}
		for shared.length < min(c.length, primary.length) && c.records[shared.length] == primary.records[shared.length] {
			shared.append(c.records[shared.length])
		}
		if shared.length == c.length && c.length < primary.length {
			shared.append(primary.records[c.length])
		}
		c.disk = shared
	})
}

// resync replaces all data at once.
func (m *model) resync(s *state, x, _ int) bool {
	return m.receive(s, x, func(c, primary *machine) {
		if m.flaw == resyncEmptiesFirst && c.length > 0 {
			c.disk, c.lost, c.full = disk{}, true, primary.length
		} else {
			c.disk = primary.disk
		}
	})
}

// receive changes the data of x if it is connected to its primary, and confirms the result.
func (m *model) receive(s *state, x int, change func(c, primary *machine)) bool {
	c := &s.machines[x]
	primary := &s.machines[s.log[c.seen].primary]
	l := &primary.links[x]
	if c.follows == 0 || primary.leads != c.follows || !l.attached {
		return false
	}
	if c.lost && c.full == 0 {
		c.full = primary.length
	}
	change(c, primary)
	if c.length >= c.full || m.flaw == halfFullHasPosition && c.position().token == c.follows {
		c.lost, c.full = false, 0
	}
	l.confirmed = max(l.confirmed, c.length)
	return true
}
