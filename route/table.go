package route

import (
	"cmp"
	"hash/maphash"
	"slices"
	"sync"
	"time"
	"unique"

	"github.com/holdfast-cluster/holdfast/api"
)

// Target is the service on one node or worker.
type Target struct {
	Node    string // id; "" if only the address is known, from the answer of another node
	Address string // host:port of the service, or of the node's API if it has none; for a database, of the copy
	Zone    string
	Token   uint64 // of the owner, larger than that of every earlier one; 0 if it is not the owner
}

// table has an *entry for each chain id.
type table struct{ sync.Map }

// entry is what the directory knows about one chain. It is never changed.
type entry struct {
	revision uint64
	owned    bool     // the chain has an owner, or waits for one
	owner    Target   // without an address, the chain has no owner
	vacant   string   // why the chain has no owner
	failing  bool     // it has none, because workers keep giving it up
	on       []string // nodes with a copy that is live if the node is alive
	copies   []Target // the live ones

	members map[string]string // addresses of the copies of a database, by node

	worker bool          // the chain is of a pool, so its owner is not among the nodes
	asked  time.Duration // after Directory.opened: since when that owner is known to yield; 0 = it does not
}

// find returns the entry of a chain, which is empty if the chain is not in the map.
func (d *Directory) find(chain string) *entry {
	found, _ := d.chains.Load().Load(chain)
	if e, ok := found.(*entry); ok {
		return e
	}
	return new(entry)
}

func (d *Directory) newEntry(c *api.ChainOwner) *entry {
	e := &entry{
		revision: c.Revision, owned: c.Owner != "" || c.Vacant != "", vacant: shared(string(c.Vacant)),
		owner: Target{Node: shared(string(c.Owner)), Token: c.Token}, on: make([]string, len(c.Copies)),
		members: c.Members, failing: c.Failing,
	}
	if c.Pool != "" {
		e.worker, e.owner.Address, e.owner.Zone = true, shared(string(c.Address)), shared(string(c.Zone))
		if old := d.find(c.Chain); c.Yielding && old.owner.Token == c.Token && old.asked > 0 {
			e.asked = old.asked
		} else if c.Yielding {
			e.asked = max(time.Since(d.opened), 1)
		}
		return e
	}
	for i, node := range c.Copies {
		e.on[i] = shared(node)
	}
	d.locate(c.Chain, e)
	return e
}

// locate sets what an entry has from the nodes: addresses, and which copies are live.
func (d *Directory) locate(chain string, e *entry) {
	if e.owner.Node != "" {
		e.owner = d.target(e, e.owner.Node, e.owner.Token)
	}
	e.copies = make([]Target, 0, len(e.on))
	for _, node := range e.on {
		switch {
		case d.nodes[node].State != api.NodeAlive:
		case node == e.owner.Node:
			e.copies = append(e.copies, e.owner)
		default:
			e.copies = append(e.copies, d.target(e, node, 0))
		}
	}
	if n := len(e.copies); n > 1 {
		first := int(maphash.String(d.seed, chain) % uint64(n))
		e.copies = slices.Concat(e.copies[first:], e.copies[:first])
		e.copies = slices.Clip(e.copies)
		slices.SortStableFunc(e.copies, func(a, b Target) int { return cmp.Compare(d.distance(&a), d.distance(&b)) })
	}
}

func (d *Directory) target(e *entry, node string, token uint64) Target {
	n := d.nodes[node]
	return Target{Node: node, Address: cmp.Or(e.members[node], n.Address), Zone: string(n.Zone), Token: token}
}

// observe stores the states of nodes, and adjusts the chains in a table that have an owner or a
// copy there.
func (d *Directory) observe(in *table, nodes []api.NodeState) {
	changed := map[string]bool{}
	for _, n := range nodes {
		if d.failing.Delete(n.Address); n.ServiceFails {
			d.failing.Store(n.Address, true)
		}
		if d.nodes[n.ID] != n {
			d.nodes[n.ID], changed[n.ID] = n, true
		}
	}
	if len(changed) == 0 {
		return
	}
	in.Range(func(key, _ any) bool {
		chain, _ := key.(string)
		for { // learn may replace the entry at the same time
			old, _ := in.Load(chain)
			e, _ := old.(*entry)
			if e == nil || !changed[e.owner.Node] && !slices.ContainsFunc(e.on, func(node string) bool { return changed[node] }) {
				return true
			}
			next := *e
			d.locate(chain, &next)
			if in.CompareAndSwap(chain, old, &next) {
				return true
			}
		}
	})
}

// distance returns 0 for a node in the caller's zone, else 1.
func (d *Directory) distance(t *Target) int {
	if t.Zone == d.cfg.Zone {
		return 0
	}
	return 1
}

// shared returns an equal string that all entries share: there are many chains on few nodes.
func shared(s string) string { return unique.Make(s).Value() }

// learn takes over the owner that a node has named when it refused a request, if that node knows more
// than the directory. The watch may confirm or correct it later.
func (d *Directory) learn(chain, owner string, revision uint64) {
	old := d.find(chain)
	if owner == "" || owner == old.owner.Address || revision <= old.revision {
		return
	}
	next := *old
	next.revision, next.owner = revision, Target{Address: owner}
	for _, t := range old.copies {
		if t.Address == owner {
			next.owner = t
		}
	}
	if d.chains.Load().CompareAndSwap(chain, old, &next) {
		d.announce()
	}
}
