package steps

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// This file has both ends of the direct renewal of a primary's lease (docs/internals/rules.md#r11).

// Renewal is the request of a primary that a member renew its lease.
type Renewal struct {
	Chain placement.ChainID `json:"chain"`
	ID    string            `json:"id"`
	Token placement.Token   `json:"token"`
	TTL   time.Duration     `json:"ttl"`
}

// Ask is a renewal that is to be sent to other members. First write to the data directory, and do not send it
// if that fails. Pass each answer to [Copy.Renewed].
type Ask struct {
	Renewal
	Nodes []placement.NodeID

	at       time.Duration
	revision placement.Revision // of the members
}

// renewals is what a primary has got from the members.
type renewals struct {
	next  time.Duration // no request is sent before
	until time.Duration // when the longest lease from them ends

	revision placement.Revision                 // of the members, when byNode was asked for
	byNode   map[placement.NodeID]time.Duration // until when each one's last renewal counts
}

// renewers returns the members whose renewals count. One that is leaving does not, because a failover may soon
// do without its seal.
func (p *primary) renewers(c *Copy) (nodes []placement.NodeID) {
	for _, m := range c.owner.Replication.Members {
		if m.Node != c.node && !slices.Contains(p.leave.nodes, m.Node) {
			nodes = append(nodes, m.Node)
		}
	}
	return nodes
}

// continues reports whether the state allows direct renewals of a token.
func (c *Copy) continues(token placement.Token) bool {
	return c.listed && c.current && c.chain.Spec.Continues() && c.owner.Replication.DirectTTL > 0 &&
		!c.owner.Vacant() && c.owner.Token == token && token > c.seal
}

// ask turns to the members once a renewal is overdue. While the leader answers in time, they have promised
// nothing, and so their seals count at once.
func (p *primary) ask(c *Copy, in Input, a *Action) {
	if !c.continues(p.token) {
		return
	}
	r := c.owner.Replication
	ttl := min(p.lease, r.DirectTTL)
	overdue := in.Own.Until - placement.LeaseValidFor(ttl) + ttl*3/10 // the leader is asked after 2/10
	if !a.reached(in.Now, max(overdue, p.direct.next)) {
		return
	}
	p.direct.next = in.Now + ttl/10
	a.Wake = min(a.Wake, p.direct.next)
	a.Ask = &Ask{
		Renewal: Renewal{Chain: c.Chain, ID: c.ID, Token: p.token, TTL: ttl},
		Nodes:   p.renewers(c), at: in.Now, revision: r.Revision,
	}
}

// Renewed takes the answer of a member. It returns until when enough members have renewed the lease, or 0.
// That extends the ownership, unless it has ended.
func (c *Copy) Renewed(ask *Ask, node placement.NodeID, ttl time.Duration) time.Duration {
	p := c.lead
	if p == nil || p.token != ask.Token || !c.continues(p.token) || ask.revision != c.owner.Replication.Revision {
		return 0
	}
	d := &p.direct
	if d.byNode == nil || d.revision != ask.revision {
		d.byNode = map[placement.NodeID]time.Duration{}
		d.revision = ask.revision
	}
	if ttl > 0 {
		d.byNode[node] = max(d.byNode[node], ask.at+placement.LeaseValidFor(min(ttl, ask.TTL)))
	}
	var ends []time.Duration
	for _, member := range p.renewers(c) {
		ends = append(ends, d.byNode[member])
	}
	acks := c.owner.Replication.Acks
	if len(ends) < acks {
		return 0
	}
	slices.Sort(ends)
	until := ends[len(ends)-acks]
	d.until = max(d.until, until)
	return until
}

// Renew answers the primary on the node from. It returns the length of the lease; 0 = it is refused. The caller
// first writes to the data directory, and refuses if that fails. Afterwards, it calls [Copy.Advance].
func (c *Copy) Renew(now time.Duration, from placement.NodeID, r Renewal) time.Duration {
	if r.ID != c.ID || !c.continues(r.Token) || !c.mayFollow() || c.owner.Node != from {
		return 0
	}
	ttl := max(min(r.TTL, c.owner.Replication.DirectTTL), 0)
	c.renewed = max(c.renewed, now+ttl)
	return ttl
}

// forgottenUntil returns when all has run out that earlier processes of the node may have done for the chain's
// present or last token: renewals that they gave, or got.
func (s *Set) forgottenUntil(c *Copy) time.Duration {
	r := c.owner.Replication
	switch {
	case !r.MayContinue(c.chain.Spec):
		return 0
	case r.Doubted:
		return s.Started + max(r.DirectTTL, c.lease)
	case r.Primary == s.node && s.Ended != 0 && placement.Token(s.Ended) < r.Seal:
		return 0 // the token went to that process or to this one, and a primary gives no renewals
	}
	return s.Started + r.DirectTTL
}

// noteRenewing marks the standing s, which may be nil, of a sealed copy whose renewals may still run.
func (c *Copy) noteRenewing(now time.Duration, s *placement.Standing, a *Action) {
	if s != nil && s.Sealed != 0 {
		s.Renewing = !a.reached(now, max(c.renewed, c.forgotten))
	}
}
