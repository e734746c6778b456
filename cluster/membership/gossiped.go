package membership

import (
	"context"
	"math/rand/v2"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/internal/lobby"
	"github.com/holdfast-cluster/holdfast/cluster/pledge"
)

// Intervals, timeouts and limits for the nodes that gossip finds.
const (
	firstGossipTimeout = 500 * time.Millisecond // how long the first pledge request waits for gossip
	askGossipedEvery   = 400 * time.Millisecond
	askGossipedMax     = 4 // how many gossiped nodes, and how many voters, are called each time
)

// awaitLobby waits until gossip has first tried the seeds. The wait is short, so that one silent seed does
// not delay the calls to the others.
func (b *bootstrapper) awaitLobby(ctx context.Context) {
	select {
	case <-b.lobby.Tried():
	case <-time.After(firstGossipTimeout):
	case <-ctx.Done():
	}
}

// askGossipedPeers calls some of the nodes that gossip has found, and some of the voters that a member has
// named. A node counts for bootstrapping only once it has answered a call, because gossip may be stale and
// its packets are not protected by TLS.
func (b *bootstrapper) askGossipedPeers(ctx context.Context, now time.Time) {
	_, knowsMember := b.pledgeMachine.Member()
	if (knowsMember && b.joinAttempts.failures == 0) || now.Sub(b.askedGossipedAt) < askGossipedEvery {
		return
	}
	b.askedGossipedAt = now
	for _, peers := range [][]lobby.Peer{b.lobby.Found(), slices.Clone(b.voters)} {
		peers = slices.DeleteFunc(peers, func(p lobby.Peer) bool {
			_, isContact := b.discovered.contacts[p.Instance] // the pledge protocol polls these anyway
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
	member, knowsMember := b.pledgeMachine.Member()
	other := knowsMember && answer.ClusterID != "" && answer.ClusterID != member.ClusterID
	return other && send.Request.Kind == pledge.KindStatus && !slices.Contains(b.seeds, send.To)
}
