package cluster

import (
	"context"

	"github.com/holdfast-cluster/holdfast/cluster/internal/links"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (n *Node) newLinks() {
	n.links = links.New(links.Config{
		State: n.linkState, Voters: n.otherVoters, Alive: n.alivePeers, Peer: n.linkPeer,
		Gossip: n.gossip, Keyed: n.cfg.GossipKeys != nil, Report: n.reportLink,
		Call: func(ctx context.Context, instance string) (rpc.EchoAnswer, error) {
			return n.echo(ctx, instance, rpc.EchoRequest{Links: new(n.links.Faults())})
		},
	})
}

func (n *Node) reportLink(kind placement.ConditionKind, why string) {
	if why == "" {
		n.log.Info("a fault of a channel to the other nodes has ended", "channel", kind)
	} else {
		n.log.Warn("a channel between this node and the others fails", "channel", kind, "why", why)
	}
	n.ReportCondition(kind, why)
}

func (n *Node) linkState() links.State {
	last := n.consensus.Raft().LastIndex()
	_, receiving := n.consensus.Receiving()
	return links.State{
		Instance: n.member.Instance(), Address: n.Address(), Nodes: n.View().Nodes.Len(),
		Leader: n.leaderInstance(), Progress: last + n.consensus.BulkReceived(),
		Waiting: last < n.consensus.Committed() && !receiving,
		Excused: n.certificate.check() != nil,
	}
}

// leaderInstance returns the instance that raft follows and hears, or "". A standby follows a dead leader for
// up to ten seconds.
func (n *Node) leaderInstance() string {
	if l := n.consensus.Leader(); l != nil && !n.consensus.LeaderDisconnected() {
		return l.Instance
	}
	return ""
}

func (n *Node) linkPeer(instance string) links.Peer {
	peer := links.Peer{Instance: instance, Address: n.consensus.AddressOf(instance)}
	for _, s := range n.consensus.Servers() {
		if s.Instance == instance {
			peer.Node = s.Node
		}
	}
	return peer
}

// otherVoters returns the other voters or, if raft has never reached this node, the members of the gossip.
func (n *Node) otherVoters() (peers []links.Peer) {
	servers := n.consensus.Servers()
	for _, s := range servers {
		if s.Voter && s.Instance != n.member.Instance() {
			peers = append(peers, n.linkPeer(s.Instance))
		}
	}
	if len(servers) > 0 {
		return peers
	}
	for _, m := range n.gossip.Members() {
		if m.Instance != n.member.Instance() {
			peers = append(peers, n.linkPeer(m.Instance))
		}
	}
	return peers
}

func (n *Node) alivePeers() (peers []links.Peer) {
	n.View().Nodes.Ascend("", func(id placement.NodeID, node *placement.Node) bool {
		if id != n.cfg.Node && node.State == placement.NodeAlive {
			peers = append(peers, links.Peer{Node: id, Instance: node.Instance, Address: node.Addresses.Node})
		}
		return true
	})
	return peers
}
