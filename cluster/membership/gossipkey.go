package membership

import (
	"context"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/gossip"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// keyProofTimeout is how long the leader waits for a joining older build to prove its key by gossiping.
const keyProofTimeout = time.Second

// proofSubject returns the text that a key proof signs. It names one process, so no other can reuse the proof.
func proofSubject(id transport.Identity) string { return id.Instance + "\x00" + id.Process }

func (m *Member) keyProof() *rpc.KeyProof {
	return &rpc.KeyProof{MACs: m.cfg.GossipKeys.Prove(proofSubject(m.Identity()))}
}

// keyMismatch returns why the peer cannot gossip with this node. It returns "" if it can, or if it is
// an older build, which sends no proof.
func (m *Member) keyMismatch(peer transport.Identity, proof *rpc.KeyProof) placement.Code {
	switch {
	case proof == nil, m.cfg.GossipKeys.Accepts(proofSubject(peer), proof.MACs):
		return ""
	case len(proof.MACs) == 0:
		return rpc.CodeKeyMissing
	case m.cfg.GossipKeys == nil:
		return rpc.CodeKeyUnexpected
	}
	return rpc.CodeKeyDiffers
}

// refuseGossipKey logs and returns the refusal of a peer's gossip key.
func (m *Member) refuseGossipKey(peer transport.Identity, code placement.Code) error {
	if m.cfg.LogNow("gossip key of " + peer.Node) {
		m.log.Warn("refused a new node because of its gossip key", "peer", peer.Node, "code", string(code))
	}
	what := "nodes %s and %s do not have the same gossip key"
	if code == rpc.CodeKeyUnproven {
		what = "the gossip of node %s has not reached node %s, so it may lack the gossip key"
	}
	detail := fmt.Sprintf(what, peer.Node, m.cfg.Announce.Node)
	return &rpc.RefusedError{Code: code, Detail: detail + ": give all nodes the same --gossip-key-file"}
}

// checkGossipKey refuses a node that the state does not list, unless it has the gossip key. A member may restart
// with any key, so that a cluster can turn on gossip encryption.
//
// An older build proves its key only by gossiping, and gossips only once it knows the cluster id. So for
// its first request, checkGossipKey returns mustProveKey. The node then gets the cluster id but no
// incarnation, starts to gossip, and asks again.
func (m *Member) checkGossipKey(
	ctx context.Context, peer transport.Identity, req rpc.JoinRequest,
) (mustProveKey bool, err error) {
	view := m.cfg.Consensus.View()
	known := view.Node(req.Announce.Node)
	if known != nil && known.Instance == peer.Instance && known.State != placement.NodeLeft {
		return false, nil
	}
	if code := m.keyMismatch(peer, req.Key); code != "" {
		return false, m.refuseGossipKey(peer, code)
	}
	switch {
	case req.Key != nil, m.cfg.GossipKeys == nil:
		return false, nil
	case req.Announce.FeatureLevel < view.FeatureLevel:
		return false, nil // the node is refused anyway, for its feature level
	case peer.ClusterID == "":
		return true, nil
	case m.awaitGossip(ctx, req.Announce):
		return false, nil
	}
	return false, m.refuseGossipKey(peer, rpc.CodeKeyUnproven)
}

// awaitGossip waits up to keyProofTimeout until gossip lists the node as alive, and reports whether it does.
func (m *Member) awaitGossip(ctx context.Context, a fsm.Announce) bool {
	ctx, cancel := context.WithTimeout(ctx, keyProofTimeout)
	defer cancel()
	heard := func(g gossip.Member) bool { return g.Alive && g.Instance == a.Instance }
	for !slices.ContainsFunc(m.cfg.Gossiped(), heard) {
		if !wait.Sleep(ctx, viewCheckInterval) {
			return false
		}
	}
	return true
}
