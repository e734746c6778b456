package cluster

import (
	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/internal/links"
	"github.com/holdfast-cluster/holdfast/placement"
)

// linkCheckHost provides the callbacks through which [links.Checker] reads the state of this node and its peers.
type linkCheckHost struct {
	core
	gossip      *gossip.Gossip
	certificate *certificateMonitor
	conditions  *ownConditions
	catchUps    *catchUpMonitor
}

func newLinkChecker(cfg Config, view linkCheckHost, nodes nodeDirectory, linkProbes *linkProber) *links.Checker {
	return links.New(links.Config{
		State: view.state, Voters: view.otherVoters, Peer: view.peer, Report: view.reportFault,
		Alive: nodes.alivePeers, Echo: linkProbes.probeLink, Gossip: view.gossip, Keyed: cfg.GossipKeys != nil,
	})
}

func (v linkCheckHost) reportFault(kind placement.ConditionKind, why string) {
	if why == "" {
		v.log.Info("a fault of a channel to the other nodes has ended", "channel", kind)
	} else {
		v.log.Warn("a channel between this node and the others fails", "channel", kind, "why", why)
	}
	v.conditions.report(kind, why)
}

func (v linkCheckHost) state() links.State {
	last := v.consensus.Raft().LastIndex()
	_, receiving := v.consensus.Receiving()
	return links.State{
		Instance: v.member.Instance(), Address: v.port.AdvertiseAddr(), Nodes: v.consensus.View().Nodes.Len(),
		Leader: leaderInstance(v.consensus), Progress: last + v.consensus.BulkReceived(),
		Waiting: last < v.consensus.Committed() && !receiving && !v.catchUps.leaderLacksSnapshot(),
		Excused: v.certificate.checkUsable() != nil,
	}
}

// leaderInstance returns the leader's instance, or "" if there is no leader or its raft streams have
// closed. The second check is needed because raft on a standby still names a dead leader for up to ten
// seconds.
func leaderInstance(raft *consensus.Runtime) string {
	if l := raft.Leader(); l != nil && !raft.LeaderDisconnected() {
		return l.Instance
	}
	return ""
}

func (v linkCheckHost) peer(instance string) links.Peer {
	peer := links.Peer{Instance: instance, Address: v.consensus.AddressOf(instance)}
	for _, s := range v.consensus.Servers() {
		if s.Instance == instance {
			peer.Node = s.Node
		}
	}
	return peer
}

// otherVoters returns the other voters or, if raft has never reached this node, the members of the gossip.
func (v linkCheckHost) otherVoters() (peers []links.Peer) {
	servers := v.consensus.Servers()
	for _, s := range servers {
		if s.Voter && s.Instance != v.member.Instance() {
			peers = append(peers, v.peer(s.Instance))
		}
	}
	if len(servers) > 0 {
		return peers
	}
	for _, m := range v.gossip.Members() {
		if m.Instance != v.member.Instance() {
			peers = append(peers, v.peer(m.Instance))
		}
	}
	return peers
}
