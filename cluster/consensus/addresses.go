package consensus

import (
	"context"
	"slices"
	"time"

	"github.com/hashicorp/raft"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// bookMaxAge is how long an address book is cached: raft looks up an address for each
// message, and a cluster may have a thousand nodes.
const bookMaxAge = 200 * time.Millisecond

// A large book is costly to build, so it is kept longer while the state and the raft configuration still agree with
// it. Only news from gossip waits that long, and the locator finds a node that has moved without it.
const (
	bookKeptPerNode = 30 * time.Millisecond
	bookKeptMax     = 5 * time.Second
)

// addressBook maps each instance to its address and to its node in the state.
type addressBook struct {
	made    time.Time
	checked time.Time // when it was last compared with the state and with servers
	servers []raft.Server
	named   []Server // servers, with their nodes
	address map[string]string
	listed  map[string][]string // by the raft configuration, the state and gossip, in this order
	node    map[string]*placement.Node
}

// addresses returns the cached book or builds a new one. An address that the locator has found
// overrides that from gossip, then come the state and the raft configuration.
func (r *Runtime) addresses() *addressBook {
	if b := r.book.Load(); b != nil && len(b.node) == r.View().Nodes.Len() && time.Since(b.checked) < bookMaxAge {
		return b
	}
	r.building.Lock() // a leader has several goroutines for each server, and each would build its own book
	defer r.building.Unlock()
	now := time.Now()
	view := r.View()
	if b := r.book.Load(); b != nil && len(b.node) == view.Nodes.Len() {
		if now.Sub(b.checked) < bookMaxAge {
			return b
		}
		if b.stillHolds(now, view, r.configuration()) {
			kept := *b
			kept.checked = now
			r.book.CompareAndSwap(b, &kept) // unless the locator has discarded it
			return b
		}
	}
	b := &addressBook{
		made: now, checked: now, servers: r.configuration(), node: NodesByInstance(view),
		address: map[string]string{}, listed: map[string][]string{},
	}
	b.named = namedServers(b.servers, b.node)
	list := func(instance, address string) {
		b.address[instance], b.listed[instance] = address, append(b.listed[instance], address)
	}
	for _, s := range b.servers {
		list(string(s.ID), dialable(s))
	}
	for instance, node := range b.node {
		list(instance, node.Addresses.Node)
	}
	for instance, address := range r.cfg.Gossip() {
		list(instance, address)
	}
	r.locator.correct(b)
	b.address[r.Instance()] = r.cfg.Port.AdvertiseAddr() // raft looks up its own address too
	r.book.Store(b)
	return b
}

// stillHolds reports whether the book of a large cluster may be kept.
func (b *addressBook) stillHolds(now time.Time, view *fsm.View, servers []raft.Server) bool {
	kept := min(time.Duration(len(servers))*bookKeptPerNode, bookKeptMax)
	if len(servers) < manyServers || now.Sub(b.made) >= kept {
		return false
	}
	same := slices.Equal(b.servers, servers)
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		same = same && b.node[n.Instance] == n // the state replaces a node that changes
		return same
	})
	return same
}

// noAddress returns what the raft configuration lists for a server whose address another one
// has taken. raft refuses empty and duplicate addresses.
func noAddress(id raft.ServerID) raft.ServerAddress { return raft.ServerAddress("unknown/" + id) }

// dialable returns the address of a server in the raft configuration, or "" if it has none.
func dialable(s raft.Server) string {
	if s.Address == noAddress(s.ID) {
		return ""
	}
	return string(s.Address)
}

// AddressOf returns the current address of an instance, or "" if unknown.
func (r *Runtime) AddressOf(instance string) string {
	if address, ok := r.addresses().address[instance]; ok {
		return address
	}
	for _, s := range r.configuration() { // it may be newer than the book
		if string(s.ID) == instance {
			return dialable(s)
		}
	}
	return ""
}

// Target returns the target for streams to an instance.
func (r *Runtime) Target(instance string) transport.Target {
	return transport.Target{Instance: instance, Address: r.AddressOf(instance)}
}

var _ rpc.Directory = (*Runtime)(nil)

// InstanceAt returns the instance that is expected at an address, or "" if there is none or
// more than one. Nodes that are dead or have left count only if no other is expected there.
func (r *Runtime) InstanceAt(address string) string {
	book := r.addresses()
	var all []string
	for instance, at := range book.address {
		if at == address {
			all = append(all, instance)
		}
	}
	if len(all) > 1 {
		all = slices.DeleteFunc(all, func(instance string) bool {
			n := book.node[instance]
			return n != nil && (n.State == placement.NodeDead || n.State == placement.NodeLeft)
		})
	}
	if len(all) != 1 {
		return ""
	}
	return all[0]
}

// AddressContested reports whether the raft configuration lists this node's address for another
// server.
func (r *Runtime) AddressContested() bool {
	own := r.cfg.Port.AdvertiseAddr()
	return slices.ContainsFunc(r.configuration(), func(s raft.Server) bool { return string(s.Address) == own && string(s.ID) != r.Instance() })
}

// NodeOf returns the node of the state that has the given instance, or nil.
func (r *Runtime) NodeOf(instance string) *placement.Node { return r.addresses().node[instance] }

// ServerAddr is like AddressOf, but returns an error if the address is unknown.
func (r *Runtime) ServerAddr(id raft.ServerID) (raft.ServerAddress, error) {
	if address := r.AddressOf(string(id)); address != "" {
		return raft.ServerAddress(address), nil
	}
	return "", errNoAddress
}

// NodesByInstance returns the nodes of the state, indexed by instance.
func NodesByInstance(view *fsm.View) map[string]*placement.Node {
	all := make(map[string]*placement.Node, view.Nodes.Len())
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		all[n.Instance] = n
		return true
	})
	return all
}

// configuration returns the servers of raft's latest configuration, committed or not.
func (r *Runtime) configuration() []raft.Server {
	if server := r.server.Load(); server != nil {
		return server.raft.GetConfiguration().Configuration().Servers
	}
	return nil
}

// votingServers returns the voters of the raft configuration.
func (r *Runtime) votingServers() []raft.Server {
	var voters []raft.Server
	for _, server := range r.configuration() {
		if server.Suffrage == raft.Voter {
			voters = append(voters, server)
		}
	}
	return voters
}

// Leader returns the current leader as far as this node knows, or nil.
func (r *Runtime) Leader() *rpc.Leader {
	server := r.server.Load()
	if server == nil {
		return nil
	}
	address, id := server.raft.LeaderWithID()
	if id == "" {
		return nil
	}
	l := &rpc.Leader{Instance: string(id), Address: string(address)}
	book := r.addresses()
	if now := book.address[l.Instance]; now != "" {
		l.Address = now
	}
	if l.Instance == r.Instance() {
		l.Node, l.Address, l.HTTP = r.cfg.Node, r.cfg.Port.AdvertiseAddr(), r.cfg.HTTP
	} else if node := book.node[l.Instance]; node != nil {
		l.Node, l.HTTP = node.ID, node.Addresses.HTTP
	}
	return l
}

// NotLeader returns the error for operations that only the leader can do.
func (r *Runtime) NotLeader() error { return &rpc.NotLeaderError{Leader: r.Leader()} }

// IsLeader reports whether this node is the leader and has passed the barrier of its
// term.
func (r *Runtime) IsLeader() bool {
	t := r.term.Load()
	return t != nil && !t.Deposed() // on a slow disk, raft reports that much later
}

// Serving returns the present term if this node leads, or nil. If the node has just been
// elected, it first waits until the term serves, or ctx ends: a caller that was refused
// would try again later than necessary.
func (r *Runtime) Serving(ctx context.Context) *Term {
	for {
		changed := r.LeaderChanged()
		if term := r.Term(); term != nil || r.Raft().State() != raft.Leader {
			return term
		}
		select {
		case <-changed:
		case <-ctx.Done():
			return nil
		}
	}
}

// LeaderChanged returns a channel that is closed when the leader or the term may have
// changed.
func (r *Runtime) LeaderChanged() <-chan struct{} { return r.leaderNotifier.Next() }
