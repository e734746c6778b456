package memstore

import (
	"fmt"
	"maps"
	"slices"
	"sync"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Fault is a set of things that are wrong with a machine.
type Fault int

// Faults of a machine.
const (
	Off     Fault = 1 << iota // nothing runs; the data stays
	Paused                    // its servers stand still, and their steps hang unless they stop a primary
	Lagging                   // its replicas stay connected, but get nothing after their first sync under a token
	Cut                       // its servers reach no other machine
	Broken                    // each call of its adapter fails
	Full                      // no copy can be created
)

// Fleet has the machines of a cluster.
type Fleet struct {
	fail func(error)

	mu       sync.Mutex
	linked   func(a, b placement.NodeID) bool
	machines map[placement.NodeID]*machine
	ledgers  map[holder.Replica]*ledger
	written  uint64
	features holder.Features
}

// ledger is what clients know of a chain.
type ledger struct {
	newest placement.Token // under which a copy was promoted
	seen   map[int]entry   // by index: what was confirmed, or could be read
	Counts
}

// Counts are the writes to a chain.
type Counts struct {
	Confirmed int
	Lost      int // of those, or of what clients could read when a primary began to serve
}

// New returns a fleet that passes each violation to fail.
func New(fail func(error)) *Fleet {
	return &Fleet{
		fail: fail, linked: func(_, _ placement.NodeID) bool { return true },
		machines: map[placement.NodeID]*machine{}, ledgers: map[holder.Replica]*ledger{},
	}
}

// Link makes servers reach each other only if linked says so.
func (f *Fleet) Link(linked func(a, b placement.NodeID) bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.linked = linked
}

// Announce gives all adapters optional steps. At first they have none.
func (f *Fleet) Announce(features holder.Features) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.features = features
}

// Adapter returns the adapter for a new process of a node.
func (f *Fleet) Adapter(node placement.NodeID) holder.Adapter {
	f.mu.Lock()
	defer f.mu.Unlock()
	return &adapter{fleet: f, machine: f.machine(node), calls: map[holder.Replica]*calls{}}
}

func (f *Fleet) machine(node placement.NodeID) *machine {
	if f.machines[node] == nil {
		f.machines[node] = &machine{id: node, servers: map[holder.Replica]*server{}}
	}
	return f.machines[node]
}

func (f *Fleet) ledger(r holder.Replica) *ledger {
	if f.ledgers[r] == nil {
		f.ledgers[r] = &ledger{seen: map[int]entry{}}
	}
	return f.ledgers[r]
}

// Set replaces the faults of a machine. Off ends its servers.
func (f *Fleet) Set(node placement.NodeID, faults Fault) {
	f.mu.Lock()
	defer f.mu.Unlock()
	m := f.machine(node)
	if m.faults = faults; faults&Off != 0 {
		for _, s := range m.servers {
			s.restart()
		}
	}
}

// Wipe ends the servers of a machine, and deletes their data.
func (f *Fleet) Wipe(node placement.NodeID) {
	f.mu.Lock()
	defer f.mu.Unlock()
	clear(f.machine(node).servers)
}

// Plant puts a copy on a machine, as an earlier cluster would have left it.
func (f *Fleet) Plant(node placement.NodeID, r holder.Replica) {
	f.mu.Lock()
	defer f.mu.Unlock()
	f.machine(node).servers[r] = &server{role: holder.RoleSealed, data: []entry{{token: 1}}}
}

// Copies returns the role of each copy on a machine.
func (f *Fleet) Copies(node placement.NodeID) map[holder.Replica]holder.Role {
	f.mu.Lock()
	defer f.mu.Unlock()
	roles := map[holder.Replica]holder.Role{}
	for r, s := range f.machine(node).servers {
		roles[r] = s.role
	}
	return roles
}

// Served returns the numbers of the writes that the serving primary of a chain has, oldest first.
func (f *Fleet) Served(chain placement.ChainID) (writes []uint64) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, m := range f.machines {
		for r, s := range m.servers {
			for _, e := range s.data {
				if r.Chain == chain && s.serves && e.number != 0 {
					writes = append(writes, e.number)
				}
			}
		}
	}
	return writes
}

// Counts returns those of all chains that have had an id.
func (f *Fleet) Counts(chain placement.ChainID) (sum Counts) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for r, l := range f.ledgers {
		if r.Chain == chain {
			sum.Confirmed, sum.Lost = sum.Confirmed+l.Confirmed, sum.Lost+l.Lost
		}
	}
	return sum
}

// Write sends a write to each copy of a chain that lets clients in. It reports whether one has confirmed it.
func (f *Fleet) Write(chain placement.ChainID) (confirmed bool) {
	f.mu.Lock()
	defer f.mu.Unlock()
	for _, node := range slices.Sorted(maps.Keys(f.machines)) {
		for r, s := range f.machines[node].servers {
			confirmed = r.Chain == chain && f.write(f.machines[node], r, s) || confirmed
		}
	}
	return confirmed
}

func (f *Fleet) write(m *machine, r holder.Replica, s *server) (confirmed bool) {
	if !s.serves || !m.runs() {
		return false
	}
	f.written++
	s.data = append(s.data, entry{s.token, f.written})
	have := 0
	for _, offset := range f.replicate(m, r, s) {
		if offset == uint64(len(s.data)) {
			have++
		}
	}
	if have < s.acks {
		return false
	}
	l := f.ledger(r)
	if l.Confirmed++; s.token < l.newest && s.acks > 0 {
		f.fail(fmt.Errorf("%s: node %s confirms a write under token %d after token %d", r.Chain, m.id, s.token, l.newest))
	}
	l.see(s.data)
	return true
}

// see records that a client knows the last entry of data.
func (l *ledger) see(data []entry) { l.seen[len(data)-1] = data[len(data)-1] }

// promoted counts what a new primary lacks.
func (l *ledger) promoted(token placement.Token, data []entry) {
	if token < l.newest {
		return // its token has ended, so nobody follows it
	}
	l.newest = token
	for i, e := range l.seen {
		if i >= len(data) || data[i] != e {
			l.Lost++
			delete(l.seen, i)
		}
	}
}

// replicate sends the data of a primary to its replicas, and returns what the connected ones have confirmed.
func (f *Fleet) replicate(from *machine, r holder.Replica, primary *server) map[placement.NodeID]uint64 {
	confirmed := map[placement.NodeID]uint64{}
	for _, node := range primary.attach {
		to := f.machine(node)
		s := to.servers[r]
		reaches := from.runs() && to.runs() && (from.faults|to.faults)&Cut == 0 && f.linked(from.id, to.id)
		if !reaches || s == nil || s.role != holder.RoleReplica || s.token != primary.token {
			continue
		}
		if s.position().Token != s.token || to.faults&Lagging == 0 {
			s.data, s.lost = slices.Clip(primary.data), false
		}
		confirmed[node] = uint64(len(s.data))
	}
	return confirmed
}

// checkAlone reports a copy that serves beside the one on m, although its machine could stop it.
func (f *Fleet) checkAlone(m *machine, r holder.Replica) {
	for _, other := range f.machines {
		if s := other.servers[r]; other != m && s != nil && s.serves && other.faults&(Paused|Broken) == 0 {
			f.fail(fmt.Errorf("%s: nodes %s and %s both serve", r.Chain, m.id, other.id))
		}
	}
}
