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

// In a large cluster the address book is costly to build, so it is cached longer, as long as the state's nodes
// and the raft configuration are unchanged. Only changes in gossip are then noticed late. That is harmless,
// because the [locator] finds a moved node without gossip.
const (
	largeBookAgePerNode = 30 * time.Millisecond
	largeBookMaxAge     = 5 * time.Second
)

// addressBook maps each instance to its address and to its node in the state.
type addressBook struct {
	builtAt           time.Time
	checkedAt         time.Time // when the book was last compared with the state and the raft configuration
	servers           []raft.Server
	namedServers      []Server // the raft configuration, with node ids
	addressByInstance map[string]string
	listedAddresses   map[string][]string // each instance's addresses in the raft configuration, the state and gossip
	nodeByInstance    map[string]*placement.Node
}

// addresses returns the cached address book, or builds a new one. If the sources disagree about an address, the
// order of precedence is: the locator, gossip, the state, the raft configuration.
func (r *Runtime) addresses() *addressBook {
	if b := r.addressCache.Load(); b != nil && len(b.nodeByInstance) == r.View().Nodes.Len() &&
		time.Since(b.checkedAt) < bookMaxAge {
		return b
	}
	r.addressCacheMu.Lock() // a leader has several goroutines for each server, and each would build its own book
	defer r.addressCacheMu.Unlock()
	now := time.Now()
	view := r.View()
	if b := r.addressCache.Load(); b != nil && len(b.nodeByInstance) == view.Nodes.Len() {
		if now.Sub(b.checkedAt) < bookMaxAge {
			return b
		}
		if b.isStillValid(now, view, r.configuration()) {
			kept := *b
			kept.checkedAt = now
			r.addressCache.CompareAndSwap(b, &kept) // fails if the locator has discarded the book meanwhile
			return b
		}
	}
	b := &addressBook{
		builtAt: now, checkedAt: now, servers: r.configuration(), nodeByInstance: NodesByInstance(view),
		addressByInstance: map[string]string{}, listedAddresses: map[string][]string{},
	}
	b.namedServers = namedServers(b.servers, b.nodeByInstance)
	list := func(instance, address string) {
		b.addressByInstance[instance] = address
		b.listedAddresses[instance] = append(b.listedAddresses[instance], address)
	}
	for _, s := range b.servers {
		list(string(s.ID), dialAddress(s))
	}
	for instance, node := range b.nodeByInstance {
		list(instance, node.Addresses.Node)
	}
	for instance, address := range r.cfg.Gossip() {
		list(instance, address)
	}
	r.locator.applyFoundAddresses(b)
	b.addressByInstance[r.Instance()] = r.cfg.Port.AdvertiseAddr() // raft looks up its own address too
	r.addressCache.Store(b)
	return b
}

// isStillValid reports whether the book may be cached beyond bookMaxAge, which only large clusters do.
func (b *addressBook) isStillValid(now time.Time, view *fsm.View, servers []raft.Server) bool {
	kept := min(time.Duration(len(servers))*largeBookAgePerNode, largeBookMaxAge)
	if len(servers) < largeClusterSize || now.Sub(b.builtAt) >= kept {
		return false
	}
	same := slices.Equal(b.servers, servers)
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		same = same && b.nodeByInstance[n.Instance] == n // comparing pointers is enough: nodes in the state are immutable
		return same
	})
	return same
}

// placeholderAddress returns a unique placeholder for a server whose address another server has taken. raft
// refuses empty and duplicate addresses in its configuration.
func placeholderAddress(id raft.ServerID) raft.ServerAddress {
	return raft.ServerAddress("unknown/" + id)
}

// dialAddress returns the address of a server in the raft configuration, or "" if it has none.
func dialAddress(s raft.Server) string {
	if s.Address == placeholderAddress(s.ID) {
		return ""
	}
	return string(s.Address)
}

// AddressOf returns the current address of an instance, or "" if unknown.
func (r *Runtime) AddressOf(instance string) string {
	if address, ok := r.addresses().addressByInstance[instance]; ok {
		return address
	}
	for _, s := range r.configuration() { // the configuration may be newer than the book
		if string(s.ID) == instance {
			return dialAddress(s)
		}
	}
	return ""
}

// Target returns what is needed to dial an instance: its id and its current address.
func (r *Runtime) Target(instance string) transport.Target {
	return transport.Target{Instance: instance, Address: r.AddressOf(instance)}
}

var _ rpc.Directory = (*Runtime)(nil)

// InstanceAt returns the instance that is expected at an address, or "" if there is none or more than one. If
// several instances share the address, those that are dead or have left are ignored.
func (r *Runtime) InstanceAt(address string) string {
	book := r.addresses()
	var all []string
	for instance, at := range book.addressByInstance {
		if at == address {
			all = append(all, instance)
		}
	}
	if len(all) > 1 {
		all = slices.DeleteFunc(all, func(instance string) bool {
			n := book.nodeByInstance[instance]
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
func (r *Runtime) NodeOf(instance string) *placement.Node {
	return r.addresses().nodeByInstance[instance]
}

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
	if now := book.addressByInstance[l.Instance]; now != "" {
		l.Address = now
	}
	if l.Instance == r.Instance() {
		l.Node, l.Address, l.HTTP = r.cfg.Node, r.cfg.Port.AdvertiseAddr(), r.cfg.HTTP
	} else if node := book.nodeByInstance[l.Instance]; node != nil {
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
	return t != nil && !t.Deposed() // on a slow disk, raft signals the loss of leadership much later
}

// Serving returns the current term if this node leads, or nil. If the node has just been elected, Serving waits
// until the term accepts requests or ctx ends. That is faster than refusing the caller and letting it retry.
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
