package membership

import (
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"slices"
	"syscall"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/text/shell"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Codes that this package uses to refuse streams.
const (
	codeNoCluster = "no-cluster" // this node does not belong to a cluster yet
	// codeRecovered tells a node that its cluster lost its quorum and was recovered
	// without it. The node then ends, because together with other lost nodes it could
	// form a majority and continue the old history.
	codeRecovered = "recovered"
)

// Identity returns the identity that this node presents in a handshake.
func (m *Member) Identity() transport.Identity {
	return transport.Identity{
		ClusterName: m.cfg.Cluster, ClusterID: m.ClusterID(), Node: string(m.cfg.Announce.Node),
		Instance: m.Instance(), Process: m.processID,
	}
}

// Admit decides whether a peer may open a stream. Until a node knows its cluster id, it
// accepts only calls, which peers need to join and pledge, and raft streams from the
// members of the proposal that it has pledged to (docs/internals/rules.md#s14, #s15).
//
// Every node accepts the gossip of new nodes. A new node refuses the gossip of members, which may
// only be looking for an earlier owner of its address.
func (m *Member) Admit(kind transport.Kind, peer transport.Identity) *transport.Refused {
	inLobby := kind == transport.KindGossip && peer.ClusterID == "" && m.hasLobby.Load()
	if kind == transport.KindRPC || inLobby {
		return nil
	}
	own := m.ClusterID()
	switch {
	case own != "" && own == peer.ClusterID:
		if err := m.refuseCopiedDir(context.Background(), m.cfg.Consensus.NodeOf(peer.Instance), peer.Process); err != nil {
			return &transport.Refused{Code: transport.CodeDuplicateInstance, Detail: err.Error()}
		}
		return nil
	case own != "":
		return &transport.Refused{Code: rpc.CodeNoMember, Detail: fmt.Sprintf("node %q is not a member of this cluster: it must join first", peer.Node)}
	case kind == transport.KindRaft && m.isPledgedTo(peer):
		return nil
	}
	return &transport.Refused{Code: codeNoCluster, Detail: fmt.Sprintf("node %q is not a member of a cluster yet", m.cfg.Announce.Node)}
}

// isPledgedTo reports whether peer is part of the proposal that this node has pledged to.
func (m *Member) isPledgedTo(peer transport.Identity) bool {
	p := m.pledgedProposal.Load()
	return p != nil && p.Allows(peer.ClusterID, peer.Node, peer.Instance)
}

// Vet refuses peers that still belong to the cluster as it was before its recovery. Only
// members of the recovered cluster check this: a node that has yet to join may be about
// to rejoin its old cluster.
func (m *Member) Vet(peer transport.Identity) *transport.Refused {
	own := m.ids.Load()
	if own.clusterID == "" || own.clusterID == peer.ClusterID || !slices.Contains(own.former, peer.ClusterID) {
		return nil
	}
	return &transport.Refused{Code: codeRecovered, Detail: fmt.Sprintf(
		"cluster id %s lost its quorum and was recovered under another id; node %q is not part of that yet", peer.ClusterID, peer.Node)}
}

// RefusedBy handles a peer's refusal of a stream. It stops this node if the cluster was recovered without it.
func (m *Member) RefusedBy(r *transport.Refused) {
	if r.Code == codeRecovered {
		m.expel(fmt.Errorf("%s; to rejoin and keep the content on this node, run: "+
			"holdfast raft recover --rejoin --data-dir %s", r.Detail, shell.Word(m.ids.Load().dir)))
	}
}

// Authorize refuses a call on behalf of a node unless the connection comes from that
// node's data directory, as recorded in the state.
func (m *Member) Authorize(peer transport.Identity, id placement.NodeID) error {
	if !m.cfg.Consensus.IsLeader() {
		return m.cfg.Consensus.NotLeader() // only the leader's state is certain to include the node
	}
	node := m.cfg.Consensus.View().Node(id)
	if peer.Node == string(id) && (node == nil || node.Instance == peer.Instance) {
		return nil
	}
	return &rpc.RefusedError{Code: placement.NodeIDTaken, Detail: fmt.Sprintf("node %s with instance %s cannot act for node %s, which has another data directory", peer.Node, peer.Instance, id)}
}

// permanentRefusal returns the refusal in err if it lasts until a setting is changed, or
// nil.
func permanentRefusal(err error) *transport.Refused {
	refused, ok := errors.AsType[*transport.Refused](err)
	if ok {
		switch refused.Code {
		case transport.CodeWrongClusterName, transport.CodeWrongClusterID, transport.CodeDuplicateInstance:
			return refused
		}
	}
	return nil
}

// isTLSMisconfigured reports whether TLS failed because of a wrong certificate or
// setting.
func isTLSMisconfigured(err error) bool {
	op, ok := errors.AsType[*net.OpError](err)
	if ok && op.Op == "remote error" {
		return true // reported by the peer
	}
	return errors.Is(err, transport.ErrUnsecured) && !ok && !errors.Is(err, io.EOF) && !errors.Is(err, io.ErrUnexpectedEOF)
}

// LogRefused logs that this node refused a stream.
func (m *Member) LogRefused(peer string, err error) {
	host, _, _ := net.SplitHostPort(peer)
	if refused := permanentRefusal(err); refused != nil && m.cfg.LogNow(host+" "+refused.Detail) {
		m.log.Warn("refused a connecting node", "peer", peer, "error", err)
		return
	}
	if isTLSMisconfigured(err) && m.cfg.LogNow("unsecured "+host) {
		m.log.Warn("refused a stream without valid TLS: the peer is not a node of this cluster, or a certificate is wrong", "peer", peer, "error", err)
		return
	}
	if errors.Is(err, syscall.EMFILE) && m.cfg.LogNow("open files") {
		m.log.Warn("cannot accept streams from other nodes: raise ulimit -n, or LimitNOFILE under systemd",
			"error", err)
		return
	}
	m.log.Debug("refused a stream", "peer", peer, "error", err)
}
