package cluster

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/internal/hostnames"
	"github.com/holdfast-cluster/holdfast/placement"
)

// watchNames follows the node's own name, and reports names that do not resolve as they should.
func (n *Node) watchNames(ctx context.Context) error {
	return n.names.Watch(ctx, hostnames.Config{
		Port: n.port, Listen: n.cfg.Listen, Seeds: n.cfg.Join, Dir: n.dir.Load(), Peers: n.livePeers, Services: n.serviceAddresses, Logger: n.log,
		Report: func(why string) { n.ReportCondition(placement.ConditionName, why) },
	})
}

// livePeers returns the node addresses of the other nodes that are alive.
func (n *Node) livePeers() []string {
	var all []string
	n.View().Nodes.Ascend("", func(id placement.NodeID, node *placement.Node) bool {
		if id != n.cfg.Node && node.State == placement.NodeAlive {
			all = append(all, node.Addresses.Node)
		}
		return true
	})
	return all
}

// serviceAddresses returns the addresses of the services. Any node may be asked to check one.
func (n *Node) serviceAddresses() []string {
	var all []string
	n.View().Nodes.Ascend("", func(_ placement.NodeID, node *placement.Node) bool {
		if node.Addresses.Service != "" && node.State == placement.NodeAlive {
			all = append(all, node.Addresses.Service)
		}
		return true
	})
	return all
}
