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
	gossipWait    = 500 * time.Millisecond // the longest time that the first call waits for gossip
	askFoundEvery = 400 * time.Millisecond
	askFoundMax   = 4 // each time, and as many voters
)

// awaitLobby waits for the first gossip with the seeds. A seed that is silent must not delay the others for long.
func (b *bootstrapper) awaitLobby(ctx context.Context) {
	select {
	case <-b.lobby.Tried():
	case <-time.After(gossipWait):
	case <-ctx.Done():
	}
}

// askFound calls some of the nodes that gossip has found, and some of the voters that a member has named. Only their
// answers count for the pledge, because gossip may be stale, and TLS does not cover its packets.
func (b *bootstrapper) askFound(ctx context.Context, now time.Time) {
	_, knowsMember := b.machine.Member()
	if (knowsMember && b.attempts.failures == 0) || now.Sub(b.askedFound) < askFoundEvery {
		return
	}
	b.askedFound = now
	for _, peers := range [][]lobby.Peer{b.lobby.Found(), slices.Clone(b.voters)} {
		peers = slices.DeleteFunc(peers, func(p lobby.Peer) bool {
			_, isContact := b.seen.contacts[p.Instance] // the pledge calls those in each round
			return isContact || p.Instance == "" || slices.Contains(b.seeds, p.Address)
		})
		for _, i := range rand.Perm(len(peers))[:min(len(peers), askFoundMax)] {
			b.request(ctx, pledge.Send{To: peers[i].Address, Instance: peers[i].Instance, Request: b.statusRequest()})
		}
	}
}

// isToFound reports whether a request comes from askFound. The pledge asks for a status only by address.
func isToFound(send pledge.Send) bool {
	return send.Request.Kind == pledge.KindStatus && send.Instance != ""
}

// leadsElsewhere reports whether an answer would lead this node from the cluster that it has found into another one.
// Only its own seeds may do that. Otherwise one waiting node with seeds in two clusters would mislead all others.
func (b *bootstrapper) leadsElsewhere(send pledge.Send, answer pledge.Answer) bool {
	member, knowsMember := b.machine.Member()
	other := knowsMember && answer.ClusterID != "" && answer.ClusterID != member.ClusterID
	return other && send.Request.Kind == pledge.KindStatus && !slices.Contains(b.seeds, send.To)
}
