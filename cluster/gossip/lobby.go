package gossip

// This file has the lobby: the memberlist in which a node gossips until it is in a cluster.
//
// A waiting node stays out of the members' memberlist (docs/internals/rules.md#s15). memberlist knows nodes
// only by name, so a wiped n3 would answer the probes for the old n3, and keep it alive. And a node with
// seeds in two clusters would spread the rumour that one cluster's n1 has failed to the other cluster,
// which has its own n1. So the lobby has a label of its own, which memberlist checks in every packet and
// stream, and its nodes have random names.
//
// A member keeps a second, passive memberlist for the lobby. This memberlist answers the streams of new
// nodes with a list of members. It tracks no other node, and sends nothing unasked.

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"

	"github.com/hashicorp/go-hclog"
	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
)

// roleJoiner marks a node in the lobby that cannot bootstrap, so that nobody needs to call it.
const roleJoiner Role = 3

// listedMembersMax is how many members one member lists for a new node.
const listedMembersMax = 16

// lobbyLabel returns the label of a cluster's lobby. The cluster's name is hashed, because the name with a
// prefix could exceed memberlist's limit for labels.
func lobbyLabel(cluster string) string { return fmt.Sprintf("lobby %x", HashCluster(cluster)) }

// newLobby returns this node's gossip in the lobby. It logs nothing, because package membership already
// logs what each seed has answered.
func (g *Gossip) newLobby(role Role, payload Piggyback) (*Gossip, error) {
	meta, _, err := decodeMeta(delegates{g}.NodeMeta(0)) // without the cluster id
	if err != nil {
		return nil, err
	}
	meta.Role = role
	return New(Config{
		NodeID: g.lobbyName, Cluster: lobbyLabel(g.cfg.Cluster), Meta: meta, Piggyback: payload,
		Mux: g.cfg.Mux, Network: g.cfg.Network, Seeds: g.cfg.Seeds, Own: g.cfg.Own,
		Keys: g.cfg.Keys, Timing: g.cfg.Timing, Logger: hclog.NewNullLogger(),
	})
}

// waitInLobby gossips in the lobby until this node's metadata has a cluster id, or ctx ends.
func (g *Gossip) waitInLobby(ctx context.Context, found *lobby.Lobby) error {
	role := roleJoiner
	if found.MayBootstrap {
		role = Server
	}
	waiting, err := g.newLobby(role, memberListReceiver{discovered: found})
	if err != nil {
		return err
	}
	waiting.discovered = found
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	ended := make(chan error, 1)
	go func() { ended <- waiting.run(ctx) }()
	for !g.hasCluster() {
		select {
		case err := <-ended:
			return err
		case <-g.metaChanged:
		case <-waiting.membersChanged:
			peers := waiting.peers(func(m Member) bool { return m.Alive && m.Role != roleJoiner })
			found.SetPeers(peers)
			if len(peers) > 0 {
				found.SetTried()
			}
		}
	}
	cancel()
	return <-ended // the next memberlist needs the socket
}

func (g *Gossip) hasCluster() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.clusterHash != ClusterHash{}
}

// peers returns the other nodes for which keep returns true, in random order.
func (g *Gossip) peers(keep func(Member) bool) []lobby.Peer {
	var peers []lobby.Peer
	for _, m := range g.Members() {
		if m.ID != g.cfg.NodeID && keep(m) {
			peers = append(peers, lobby.Peer{Instance: m.Instance, Address: m.Meta.Node})
		}
	}
	rand.Shuffle(len(peers), func(i, j int) { peers[i], peers[j] = peers[j], peers[i] })
	return peers
}

// startPassiveLobby starts the passive memberlist of a member. It gets its streams from the transport of
// the member's main memberlist.
func (g *Gossip) startPassiveLobby(members *portTransport) (*memberlist.Memberlist, error) {
	passive, err := g.newLobby(Server, memberListSender{members: g})
	if err != nil {
		return nil, err
	}
	members.lobby = newPortTransport(members.ctx, passive.cfg, members.ownAddress)
	cfg := passive.memberlistConfig(members.lobby)
	cfg.ProbeInterval = 0
	cfg.GossipInterval = 0
	cfg.PushPullInterval = 0
	cfg.Alive = singleNodeFilter(cfg.Name)
	return memberlist.Create(cfg)
}

// singleNodeFilter keeps all nodes out of a memberlist, except the one with this name.
type singleNodeFilter string

// NotifyAlive implements memberlist.AliveDelegate.
func (name singleNodeFilter) NotifyAlive(n *memberlist.Node) error {
	if n.Name != string(name) {
		return errors.New("a member does not track the lobby")
	}
	return nil
}

// memberListSender adds some of the live members to each push/pull exchange.
type memberListSender struct {
	noPiggyback
	members *Gossip
}

// State implements Piggyback.
func (s memberListSender) State() []byte {
	peers := s.members.peers(func(m Member) bool { return m.Alive })
	state, _ := json.Marshal(peers[:min(len(peers), listedMembersMax)]) // strings always encode
	return state
}

// memberListReceiver records what a memberListSender has sent.
type memberListReceiver struct {
	noPiggyback
	discovered *lobby.Lobby
}

// MergeState implements Piggyback.
func (r memberListReceiver) MergeState(state []byte) {
	var members []lobby.Peer
	if json.Unmarshal(state, &members) == nil && len(members) > 0 {
		r.discovered.SetMembers(members[:min(len(members), listedMembersMax)])
	}
}
