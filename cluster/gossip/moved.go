package gossip

import (
	"context"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/transport"
)

// reclaimAtOnce is the shortest Timing.Reclaim. It is not 0, because to memberlist 0 means never.
const reclaimAtOnce = time.Nanosecond

// addressClaim is a second address under which a member has appeared. memberlist ignores it until it has
// declared the first one dead. It is quick to do so only if other nodes suspect the member too. Nodes that
// already know the second address do not.
type addressClaim struct {
	member      Member // as it has appeared at the second address
	firstSeenAt time.Time
	checkedAt   time.Time
	confirmed   bool // at the last check, the member answered only at the second address
}

// isPlausible reports whether memberlist may still be about to declare the first address dead.
func (c addressClaim) isPlausible(t Timing) bool {
	const longestSuspicion = 6 // memberlist's SuspicionMaxTimeoutMult
	return c.confirmed || time.Since(c.firstSeenAt) < longestSuspicion*time.Duration(t.SuspicionMult)*t.Probe
}

// recordAddressClaim records that a member has appeared at a second address. It reports whether the member
// may simply have moved: it is the same instance, and its first address may yet be declared dead.
func (g *Gossip) recordAddressClaim(existing, other *memberlist.Node) (moved bool) {
	was, _, _ := decodeMeta(existing.Meta)
	is, hash, _ := decodeMeta(other.Meta)
	if was.Instance != is.Instance {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.addressClaims[other.Name]
	if c.confirmed {
		chans.Signal(g.membersChanged) // Members shows the claim, which may change here
	}
	if c.member.Gossip != hostPort(other) {
		c = addressClaim{firstSeenAt: time.Now()}
		chans.Signal(g.addressClaimed)
	}
	c.member = Member{ID: other.Name, Gossip: hostPort(other), Meta: is, Hash: hash, Alive: true, Since: c.firstSeenAt}
	g.addressClaims[other.Name] = c
	return c.isPlausible(g.cfg.Timing)
}

// watchAddressClaims checks each new claim at once, until ctx ends. It repeats the checks, because a confirmed
// claim may come from the copy of a node that was unreachable for a moment.
func (g *Gossip) watchAddressClaims(ctx context.Context) {
	for ctx.Err() == nil {
		g.checkAddressClaims(ctx)
		select {
		case <-time.After(g.cfg.Timing.Rejoin):
		case <-g.addressClaimed:
		case <-ctx.Done():
		}
	}
}

// checkAddressClaims finds out which members answer only at their second address.
func (g *Gossip) checkAddressClaims(ctx context.Context) {
	var checks sync.WaitGroup
	g.mu.Lock()
	for id, c := range g.addressClaims {
		isDue := time.Since(c.checkedAt) >= g.cfg.Timing.Rejoin
		if id == g.cfg.NodeID || !isDue || !c.isPlausible(g.cfg.Timing) {
			continue
		}
		c.checkedAt = time.Now()
		g.addressClaims[id] = c
		first, second := g.members[id], c.member
		checks.Go(func() { g.setConfirmed(second, g.answers(ctx, second) && !g.answers(ctx, first)) })
	}
	g.mu.Unlock()
	checks.Wait()
}

// answers reports whether the member's instance accepts a stream at the member's address.
func (g *Gossip) answers(ctx context.Context, m Member) bool {
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Timing.Stream)
	defer cancel()
	target := transport.Target{Instance: m.Instance, Address: m.Gossip}
	conn, err := g.cfg.Mux.DialTarget(ctx, transport.KindRPC, target) // memberlist would log an empty gossip stream
	if err != nil {
		return false
	}
	conn.Close()
	return true
}

// setConfirmed records the result of a check, unless the claim has ended meanwhile.
func (g *Gossip) setConfirmed(m Member, confirmed bool) {
	g.mu.Lock()
	defer g.mu.Unlock()
	if c := g.addressClaims[m.ID]; c.member.Gossip == m.Gossip && c.confirmed != confirmed {
		c.confirmed = confirmed
		g.addressClaims[m.ID] = c
		chans.Signal(g.membersChanged)
	}
}

// locatedMember returns a member, at its second address if that is confirmed. The caller must hold g.mu.
func (g *Gossip) locatedMember(id string) Member {
	if c := g.addressClaims[id]; c.confirmed {
		return c.member
	}
	return g.members[id]
}

// takeMovedAddresses returns and forgets the new addresses of members that have been declared dead at their
// old address.
func (g *Gossip) takeMovedAddresses() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var addresses []string
	for id, c := range g.addressClaims {
		if !g.members[id].Alive {
			addresses = append(addresses, c.member.Gossip)
			delete(g.addressClaims, id)
			chans.Signal(g.membersChanged)
		}
	}
	return addresses
}
