package cluster

import (
	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/internal/links"
	"github.com/holdfast-cluster/holdfast/placement"
)

// nodeDirectory looks up nodes and their addresses in the local state.
type nodeDirectory struct {
	id        placement.NodeID
	consensus *consensus.Runtime
}

// instanceOf returns the instance of the node with the given id or, if id is "", with the given
// address. It returns "" if there is none.
func (d nodeDirectory) instanceOf(id, address string) string {
	if id == "" {
		return d.consensus.InstanceAt(address)
	}
	if node := d.consensus.View().Node(placement.NodeID(id)); node != nil {
		return node.Instance
	}
	return ""
}

// knownAddresses returns the node addresses of all members in the state and in the raft configuration. The
// configuration is needed after a restart: the state stays empty until a leader announces the commit
// index.
func (d nodeDirectory) knownAddresses() []string {
	var all []string
	for _, s := range d.consensus.Servers() {
		if s.Address != "" {
			all = append(all, s.Address)
		}
	}
	d.consensus.View().Nodes.Ascend("", func(_ placement.NodeID, node *placement.Node) bool {
		if node.State != placement.NodeLeft && node.Addresses.Node != "" {
			all = append(all, node.Addresses.Node)
		}
		return true
	})
	return all
}

// alivePeers returns the other nodes that are alive.
func (d nodeDirectory) alivePeers() (peers []links.Peer) {
	d.consensus.View().Nodes.Ascend("", func(id placement.NodeID, node *placement.Node) bool {
		if id != d.id && node.State == placement.NodeAlive {
			peers = append(peers, links.Peer{Node: id, Instance: node.Instance, Address: node.Addresses.Node})
		}
		return true
	})
	return peers
}

// aliveAddresses returns the node addresses of the other nodes that are alive.
func (d nodeDirectory) aliveAddresses() (all []string) {
	for _, peer := range d.alivePeers() {
		all = append(all, peer.Address)
	}
	return all
}

// serviceAddresses returns the service addresses of all live nodes. The leader may ask this node to run a
// health check against any of them.
func (d nodeDirectory) serviceAddresses() []string {
	var all []string
	d.consensus.View().Nodes.Ascend("", func(_ placement.NodeID, node *placement.Node) bool {
		if node.Addresses.Service != "" && node.State == placement.NodeAlive {
			all = append(all, node.Addresses.Service)
		}
		return true
	})
	return all
}
