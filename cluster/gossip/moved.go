package gossip

import (
	"time"

	"github.com/hashicorp/memberlist"
)

// reclaimAtOnce is the shortest Timing.Reclaim. It is not 0, because to memberlist 0 means never.
const reclaimAtOnce = time.Nanosecond

// addressClaim is a second address under which a member has appeared. memberlist ignores it until it has
// declared the first one dead.
type addressClaim struct {
	address     string
	firstSeenAt time.Time
}

// recordAddressClaim records that a member has appeared at a second address. It reports whether the member
// may simply have moved: it is the same instance, and its first address may yet be declared dead.
func (g *Gossip) recordAddressClaim(existing, other *memberlist.Node) (moved bool) {
	was, _, _ := decodeMeta(existing.Meta)
	is, _, _ := decodeMeta(other.Meta)
	if was.Instance != is.Instance {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	c := g.addressClaims[other.Name]
	if c.address != hostPort(other) {
		c = addressClaim{hostPort(other), time.Now()}
		g.addressClaims[other.Name] = c
	}
	const longestSuspicion = 6 // memberlist's SuspicionMaxTimeoutMult
	return time.Since(c.firstSeenAt) < longestSuspicion*time.Duration(g.cfg.Timing.SuspicionMult)*g.cfg.Timing.Probe
}

// takeMovedAddresses returns and forgets the new addresses of members that have been declared dead at their
// old address.
func (g *Gossip) takeMovedAddresses() []string {
	g.mu.Lock()
	defer g.mu.Unlock()
	var addresses []string
	for id, c := range g.addressClaims {
		if !g.members[id].Alive {
			addresses = append(addresses, c.address)
			delete(g.addressClaims, id)
		}
	}
	return addresses
}
