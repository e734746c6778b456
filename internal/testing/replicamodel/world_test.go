package replicamodel

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

const machinesMax = 5

// group is a set of machines, or of writes.
type group uint8

func only(i int) group         { return 1 << i }
func (g group) has(i int) bool { return g&only(i) != 0 }

// record is a write, numbered from 1, or with 0 the token that a primary writes first.
type record struct{ token, write uint8 }

// disk is the data of a copy.
type disk struct {
	length  uint8
	records [18]record
}

func (d *disk) append(r record) {
	d.records[d.length] = r
	d.length++
}

// writes returns the writes up to an offset.
func (d *disk) writes(offset uint8) (g group) {
	for _, r := range d.records[:offset] {
		if r.write != 0 {
			g |= only(int(r.write))
		}
	}
	return g
}

type position struct{ token, offset uint8 }

func (d *disk) position() position {
	if d.length == 0 {
		return position{}
	}
	return position{d.records[d.length-1].token, d.length}
}

// entry is the replicated state after one entry of the log.
type entry struct {
	token    uint8 // of the primary, or of the last one
	vacant   bool
	primary  uint8
	from     position
	members  group
	revision uint8
}

// stage says how far a primary has got with a member that is to leave.
type stage uint8

const (
	staying  stage = iota
	detached       // it gets no more records
	noted          // k others must confirm link.noted
	asked          // the leader has been asked
)

// link is what a primary knows of a replica.
type link struct {
	attached  bool
	confirmed uint8 // offset
	stage     stage
	noted     uint8 // offset
}

// machine is a node with its copy.
type machine struct {
	disk
	lost bool  // the copy has no position
	full uint8 // the offset at which it has one again; 0 = no primary has attached it since

	seen           uint8 // index of the last entry that the node has acted on
	spent          uint8 // the process does not begin to lead or follow under tokens up to this one
	leads, follows uint8 // token; 0 = it does not
	links          [machinesMax]link
}

// standing is the last seal, and the last request to leave, that the leader has got from a machine.
type standing struct {
	sealed          uint8
	at              position
	detached        group
	token, revision uint8 // of detached
}

// counts are the events that a world limits.
type counts struct{ writes, ends, restarts, changes uint8 }

// state is everything that changes. It is comparable, and has no pointers.
type state struct {
	log       [32]entry
	last      uint8 // index in log
	machines  [machinesMax]machine
	standings [machinesMax]standing

	used      counts
	promoted  uint8    // the highest token under which a copy has led
	confirmed group    // the writes that clients rely on
	losses    [8]uint8 // by write: the lost disks that had it
	wiped     bool     // a disk has been lost
}

func (s *state) now() *entry { return &s.log[s.last] }

func (s *state) commit(e entry) {
	if e.members != s.now().members {
		e.revision++
	}
	s.last++
	*s.now() = e
}

// world is what stays the same during a schedule.
type world struct {
	machines, copies, acks int // the first copies machines hold the chain when it is created
	limit                  counts
	flaw                   flaw
}

func (w world) String() string {
	return fmt.Sprintf("%d machines, %d copies, acks %d", w.machines, w.copies, w.acks)
}

// model is a world with the real types that describe it.
type model struct {
	world
	ids   []placement.NodeID
	chain *placement.Chain
	owner *placement.Owner // changes with each choice
	view  *placement.View
}

func newModel(w world) *model {
	m := &model{world: w, chain: &placement.Chain{ID: "c"}, owner: &placement.Owner{Chain: "c"}}
	nodes := map[placement.NodeID]*placement.Node{}
	for i := range w.machines {
		id := placement.NodeID(rune('a' + i))
		m.ids = append(m.ids, id)
		nodes[id] = &placement.Node{
			ID: id, State: placement.NodeAlive, Weight: placement.ScoreOne,
			Capabilities: placement.Capabilities{{Key: placement.CapabilityAdapter, Text: "yes"}},
		}
		if i < w.copies {
			m.chain.Holders = append(m.chain.Holders, placement.Holder{Node: id})
		}
	}
	m.view = &placement.View{
		Nodes: placement.TableOf(nodes), Owners: placement.TableOf(map[placement.ChainID]*placement.Owner{"c": m.owner}),
	}
	return m
}

// created returns the state of a new chain.
func created() state { return state{log: [32]entry{{token: 1, vacant: true}}} }

// choose returns the real choice of a primary among the able machines, or -1, and who has a seal.
func (m *model) choose(s *state, successor int, able group) (winner int, sealed group) {
	e := s.now()
	convert := func(p position) *placement.Position {
		if m.flaw == offsetsOnly {
			p.token = 0
		}
		return &placement.Position{Token: placement.Token(p.token), Offset: uint64(p.offset)}
	}
	r := &placement.Replication{Acks: m.acks, Seal: placement.Token(e.token)}
	for i, id := range m.ids {
		if e.members.has(i) {
			r.Members = append(r.Members, placement.Member{Node: id})
			r.Primary, r.From = m.ids[e.primary], convert(e.from)
		}
	}
	if m.flaw == oneSealLess && e.members != 0 {
		r.Acks++
	}
	m.owner.Replication, m.owner.To = r, m.ids[successor]
	seals := m.view.Seals(m.chain, func(_ placement.ChainID, node placement.NodeID) *placement.Standing {
		told := s.standings[slices.Index(m.ids, node)]
		if m.flaw == earlierSeals && told.sealed != 0 {
			told.sealed = e.token
		}
		if m.flaw == successorAlways {
			told.at = s.standings[successor].at
		}
		return &placement.Standing{Sealed: placement.Token(told.sealed), Position: convert(told.at)}
	})
	for _, seal := range seals {
		sealed |= only(slices.Index(m.ids, seal.Node))
	}
	best := m.view.NextPrimary(m.chain, seals, func(n *placement.Node) int {
		if able.has(slices.Index(m.ids, n.ID)) {
			return 1
		}
		return -1
	})
	if best == nil {
		return -1, sealed
	}
	return slices.Index(m.ids, best.Node), sealed
}

// Promises that a state can break.
const (
	primaryLacks = "the newest primary lacks a confirmed write"
	onNoDisk     = "a confirmed write is on no disk, although at most k that had it were lost"
	stuck        = "one dead machine stops the chain"
)

// unsafe returns the promise about writes that s breaks, or "".
func (m *model) unsafe(s *state) string {
	if s.confirmed == 0 {
		return ""
	}
	nowhere := s.confirmed
	for i := range m.machines {
		x := &s.machines[i]
		has := x.writes(x.length)
		if x.leads == s.promoted && s.confirmed&^has != 0 {
			return primaryLacks
		}
		nowhere &^= has
	}
	for write, disks := range s.losses {
		if nowhere.has(write) && int(disks) <= m.acks {
			return onNoDisk
		}
	}
	return ""
}

// unsafeAfterFailover is like unsafe, after a failover from s to any copy that the seals allow, once all
// that may leave have left. It shows a loss long before a random schedule would.
func (m *model) unsafeAfterFailover(s state) string {
	defer func(limit counts) { m.limit = limit }(m.limit)
	m.limit.ends = 255
	m.each(&s, ^group(0), (*model).leave, 0)
	m.end(&s, 0, 0)
	for i := range m.machines {
		if s.standings[i].sealed != s.now().token {
			m.catchUp(&s, i, 0)
		}
	}
	for i := range m.machines {
		c := &s.machines[i]
		if s.confirmed&^c.writes(c.length) == 0 {
			continue
		}
		if after := s; m.grant(&after, i, 1) && m.catchUp(&after, i, 0) && m.unsafe(&after) != "" {
			return m.unsafe(&after)
		}
	}
	return ""
}

// unavailable returns stuck if some machine is needed to confirm the next write, or "". A copy that has lost
// its disk counts as the one dead machine.
func (m *model) unavailable(s *state) string {
	if m.machines < m.acks+2 || s.now().members == 0 {
		return ""
	}
	var damaged group
	for i := range m.machines {
		if s.machines[i].lost && s.wiped && s.now().members.has(i) {
			damaged |= only(i)
		}
	}
	for dead := range m.machines {
		if after := *s; damaged&^only(dead) == 0 && !m.recovers(&after, (only(m.machines)-1)&^only(dead)) {
			return stuck
		}
	}
	return ""
}

// recovers reports whether the live machines confirm another write if nothing more goes wrong.
func (m *model) recovers(s *state, live group) bool {
	defer func(limit counts) { m.limit = limit }(m.limit)
	m.limit = counts{writes: s.used.writes + 1, ends: 255, changes: 255}
	if !m.elect(s, live) {
		return false
	}
	primary := int(s.now().primary)
	m.leave(s, primary, 0)
	m.each(s, live, (*model).enter, 0)
	m.each(s, live, (*model).catchUp, 0)
	if !m.replicate(s, live) {
		return false
	}
	m.write(s, primary, 0)
	m.replicate(s, live)
	m.answer(s, primary, 0)
	return s.confirmed.has(int(m.limit.writes))
}

// elect reports whether a live machine leads after at most two failovers. The first winner may have
// restarted since its seal.
func (m *model) elect(s *state, live group) bool {
	for range 3 {
		m.each(s, live, (*model).catchUp, 0)
		if e := s.now(); !e.vacant && live.has(int(e.primary)) && s.machines[e.primary].leads == e.token {
			return true
		}
		m.end(s, 0, 0)
		m.each(s, live, (*model).catchUp, 0)
		m.grantAmong(s, 0, live)
	}
	return false
}

// replicate gives all live members what the primary has, and reports whether k of them have it.
func (m *model) replicate(s *state, live group) bool {
	primary := int(s.now().primary)
	for i := range m.machines {
		if live.has(i) {
			m.attach(s, primary, i)
			m.resync(s, i, 0)
		}
	}
	return s.machines[primary].confirmations(s.machines[primary].length, true) >= m.acks
}

func (m *model) each(s *state, g group, do func(*model, *state, int, int) bool, arg int) {
	for i := range m.machines {
		if g.has(i) {
			do(m, s, i, arg)
		}
	}
}

// serving returns a state in which the first primary has attached all copies.
func (m *model) serving() state {
	s, copies := created(), only(m.copies)-1
	m.elect(&s, copies)
	m.replicate(&s, copies)
	return s
}
