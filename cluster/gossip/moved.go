package gossip

import (
	"context"
	"errors"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/memberlist"

	"github.com/holdfast-cluster/holdfast/internal/sys/beat"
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
	confirmed   bool // at the last check, the second address was known, and the member had moved there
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
	}
	c.member = Member{ID: other.Name, Gossip: hostPort(other), Meta: is, Hash: hash, Alive: true, Since: c.firstSeenAt}
	g.addressClaims[other.Name] = c
	return c.isPlausible(g.cfg.Timing)
}

// watchAddressClaims checks the claims until ctx ends. It repeats the checks, because a confirmed claim may come
// from the copy of a node that was unreachable for a moment.
func (g *Gossip) watchAddressClaims(ctx context.Context) {
	if g.cfg.Timing.Probe <= 0 {
		return // without probes, no claim is plausible
	}
	for beat.Wait(ctx, g.cfg.Timing.Probe) {
		if g.hasAddressClaims() {
			g.checkAddressClaims(ctx, g.knownAddresses())
		}
	}
}

func (g *Gossip) hasAddressClaims() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return len(g.addressClaims) > 0
}

// checkAddressClaims finds out which members have moved to their second address. That address must also be among
// the known ones. Otherwise it may belong to the copy of a member that all other nodes can still reach.
func (g *Gossip) checkAddressClaims(ctx context.Context, known []string) {
	var checks sync.WaitGroup
	g.mu.Lock()
	for id, c := range g.addressClaims {
		isDue := time.Since(c.checkedAt) >= g.cfg.Timing.Rejoin
		if id == g.cfg.NodeID || !isDue || !c.isPlausible(g.cfg.Timing) {
			continue
		}
		first, second := g.members[id], c.member
		if !slices.Contains(known, second.Node) {
			checks.Go(func() { g.setConfirmed(second, false) })
			continue
		}
		c.checkedAt = time.Now()
		g.addressClaims[id] = c
		checks.Go(func() { g.setConfirmed(second, g.hasMoved(ctx, first, second, known)) })
	}
	g.mu.Unlock()
	checks.Wait()
}

// hasMoved reports whether a member answers at its second address, and has left its first one.
//
// Silence alone does not show that it has left. Suppose that n1 cannot reach n5, and a copy of n5 starts at an address
// that the cluster knows for another member. If n5 had moved, the cluster would no longer have its first address.
func (g *Gossip) hasMoved(ctx context.Context, first, second Member, known []string) bool {
	if g.dialMember(ctx, second) != nil {
		return false
	}
	switch err := g.dialMember(ctx, first); {
	case err == nil:
		return false
	case errors.Is(err, transport.ErrWrongInstance), !slices.Contains(known, first.Node):
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Timing.Stream)
	defer cancel()
	addresses, err := g.cfg.Network.Resolve(ctx, first.Node) // a host name may have moved with its member
	return err == nil && slices.Contains(addresses, second.Gossip) && !slices.Contains(addresses, first.Gossip)
}

// dialMember checks that the member's instance accepts a stream at the member's address.
func (g *Gossip) dialMember(ctx context.Context, m Member) error {
	ctx, cancel := context.WithTimeout(ctx, g.cfg.Timing.Stream)
	defer cancel()
	target := transport.Target{Instance: m.Instance, Address: m.Gossip}
	conn, err := g.cfg.Mux.DialTarget(ctx, transport.KindRPC, target) // memberlist would log an empty gossip stream
	if err == nil {
		conn.Close()
	}
	return err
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
