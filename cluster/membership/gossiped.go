package membership

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/cluster/pledge"
)

// Times and limits for the nodes that gossip finds.
const (
	gossipWait       = 500 * time.Millisecond // the longest time that the first call waits for gossip
	askGossipedEvery = 400 * time.Millisecond
	askGossipedMax   = 4 // how many gossiped nodes, and how many voters, are called each time
)

// awaitLobby waits for the first gossip with the seeds. A seed that is silent must not delay the others for long.
func (b *bootstrapper) awaitLobby(ctx context.Context) {
	select {
	case <-b.lobby.Tried():
	case <-time.After(gossipWait):
	case <-ctx.Done():
	}
}

// askGossipedPeers calls some of the nodes that gossip has found, and some of the voters that a member has named.
// Only their answers count for bootstrapping, because gossip may be stale, and TLS does not cover its
// packets.
func (b *bootstrapper) askGossipedPeers(ctx context.Context, now time.Time) {
	_, knowsMember := b.machine.Member()
	if (knowsMember && b.attempts.failures == 0) || now.Sub(b.askedGossipedAt) < askGossipedEvery {
		return
	}
	b.askedGossipedAt = now
	for _, peers := range [][]lobby.Peer{b.lobby.Found(), slices.Clone(b.voters)} {
		peers = slices.DeleteFunc(peers, func(p lobby.Peer) bool {
			_, isContact := b.seen.contacts[p.Instance] // the pledge protocol polls these anyway
			return isContact || p.Instance == "" || slices.Contains(b.seeds, p.Address)
		})
		for _, i := range rand.Perm(len(peers))[:min(len(peers), askGossipedMax)] {
			b.sendRequest(ctx, pledge.Send{To: peers[i].Address, Instance: peers[i].Instance, Request: b.statusRequest()})
		}
	}
}

// isToGossipedPeer reports whether a request comes from askGossipedPeers. Only its status requests name an
// instance; those of the pledge protocol have just an address.
func isToGossipedPeer(send pledge.Send) bool {
	return send.Request.Kind == pledge.KindStatus && send.Instance != ""
}

// isFromOtherCluster reports whether a status answer comes from another cluster than the one that this
// node has already found, and not from one of this node's seeds. Such an answer must be ignored.
//
// Suppose that n4 has seeds only in cluster A, and n5 by mistake has seeds in A and B. While both wait, n4
// learns of B's members through n5's gossip. Without this check, n4 could join B.
func (b *bootstrapper) isFromOtherCluster(send pledge.Send, answer pledge.Answer) bool {
	member, knowsMember := b.machine.Member()
	other := knowsMember && answer.ClusterID != "" && answer.ClusterID != member.ClusterID
	return other && send.Request.Kind == pledge.KindStatus && !slices.Contains(b.seeds, send.To)
}
