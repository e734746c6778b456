package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// ReplicationLevel is the feature level of chains with [Spec].Acks (docs/internals/rules.md#replicas).
const ReplicationLevel = feature.Replication

// CapabilityAdapter has the value "yes" on a node with an adapter. Such nodes hold the chains with
// acks, and no others.
const CapabilityAdapter = "holdfast.adapter"

// HasAdapter reports whether the node runs software that replicates itself. n may be nil.
func (n *Node) HasAdapter() bool {
	if n == nil {
		return false
	}
	adapter, _ := n.Capabilities.Get(CapabilityAdapter)
	return adapter.Text == "yes"
}

// Suits reports whether the node is of the kind that a chain needs: it has an adapter if, and only if,
// the chain has acks.
func (n *Node) Suits(s *Spec) bool { return n.HasAdapter() == (s.Acks != nil) }

// unsuited returns why n is not of the kind that c needs, as a predicate, or "". Below
// [ReplicationLevel], the capability has no meaning for the state machine.
func (v *View) unsuited(c *Chain, n *Node) string {
	switch {
	case v.FeatureLevel < ReplicationLevel || n.Suits(c.Spec):
		return ""
	case c.Spec.Acks != nil:
		return "has no adapter, which a chain with acks needs"
	}
	return "has an adapter, and so holds only chains with acks"
}

// checkAcks checks a spec that has acks, and its defaults.
func (s *Spec) checkAcks() error {
	switch acks := *s.Acks; {
	case s.Pool != "":
		return FieldErrorf("acks", "it is about copies, and a chain of a pool has none; leave it out")
	case acks < 0 || acks >= DesiredMax:
		return FieldErrorf("acks", "%d is not within 0..%d", acks, DesiredMax-1)
	case s.Desired <= acks:
		return FieldErrorf("acks", "%d needs at least %d copies, the primary included, but desired is %d", acks, acks+1, s.Desired)
	}
	return nil
}

// MayHaveAcks returns an error if a new spec of c with those acks would change them. nil keeps them.
func (c *Chain) MayHaveAcks(acks *int) error {
	switch {
	case acks == nil || sameValue(acks, c.Spec.Acks):
		return nil
	case c.Spec.Acks == nil:
		return FieldErrorf("acks", "chain %s was created without acks, and that never changes; create another chain", c.ID)
	}
	return FieldErrorf("acks", "chain %s was created with acks %d, and that never changes; create another chain", c.ID, *c.Spec.Acks)
}

// MayHaveContent refuses a chain of a pool or with acks, for a request about content. c may be nil.
func (c *Chain) MayHaveContent() Verdict {
	if c != nil && c.Spec.Acks != nil {
		return Refuse(Invalid, "chain %s has acks: its own software keeps its data, so it has no content", c.ID)
	}
	return c.MayHaveCopies()
}

// Position says how much a copy has. The zero value is that of a new, empty copy.
type Position struct {
	Token  Token  // the last one in the copy's own data
	Offset uint64 // in the software's own unit; it grows with each write under one token
}

// Compare orders positions by token, then by offset (docs/internals/rules.md#r3).
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Token, q.Token), cmp.Compare(p.Offset, q.Offset))
}

// String returns "TOKEN/OFFSET".
func (p Position) String() string { return fmt.Sprintf("%d/%d", p.Token, p.Offset) }

// Member is a copy that counts: it may have confirmed writes.
type Member struct {
	Node    NodeID
	Address string // at which clients and replicas reach the copy
}

// Replication is what the state knows of a chain with acks, besides its owner. It is immutable.
type Replication struct {
	// ID tells the chain's data from that of every other chain, also of another cluster or an earlier
	// one with the same name: the first 8 characters of the lineage, "-", and the revision of its creation.
	ID   string
	Acks int
	// Members is the set S, sorted by node, with the primary. It is empty before the first grant. A member
	// need not be a holder, or even a node, any more (docs/internals/rules.md#r1).
	Members  []Member
	Revision Revision // at which a member last entered or left
	// Seal says that all tokens up to it have ended. It is never 0.
	Seal    Token
	Primary NodeID    // the owner, or the last one; "" = there has been none
	From    *Position // that the last grant named; nil = none
	// Doubted says that Members may be outdated, so that only an operator can grant the chain
	// (docs/internals/rules.md#r7).
	Doubted bool

	// These are of [KeptDataLevel].

	Lossy *LossyGrant // the last one; nil = none
	// Retained are the nodes that keep a version under this ID. They can hold no other copy of the chain.
	Retained []NodeID

	// DirectTTL is the longest that a direct renewal of the present or last token can last. It never shrinks
	// before the next grant. 0 = that token gets none (docs/internals/rules.md#r11).
	DirectTTL time.Duration

	// These are of level 15 (docs/internals/rules.md#r12).

	Ceilings []Ceiling // oldest first
	Written  *Position // no client has written between it and From; nil = unknown
}

// Replication returns that of a chain. It is nil if the chain has no acks, or while the owner of a
// deleted chain with that id is giving it back.
func (v *View) Replication(chain ChainID) *Replication {
	if o := v.Owner(chain); o != nil && o.Yielding != YieldDeleted {
		return o.Replication
	}
	return nil
}

// Member returns the member on a node, or nil. r may be nil.
func (r *Replication) Member(node NodeID) *Member {
	if r == nil {
		return nil
	}
	if i := slices.IndexFunc(r.Members, func(m Member) bool { return m.Node == node }); i >= 0 {
		return &r.Members[i]
	}
	return nil
}

// Retains reports whether node is one of Retained. r may be nil.
func (r *Replication) Retains(node NodeID) bool { return r != nil && slices.Contains(r.Retained, node) }

// doubted reports whether nobody knows which copies of c have its data (docs/internals/rules.md#r9).
func (v *View) doubted(c *Chain) bool {
	if c.Spec.Acks == nil || v.FeatureLevel < KeptDataLevel {
		return false
	}
	r := v.Replication(c.ID)
	return r != nil && r.Doubted
}

// Wanted reports whether the copy of c on node should be a member: it is assigned, and neither lost nor
// being dropped.
func (c *Chain) Wanted(node NodeID) bool {
	h := c.Holder(node)
	return h != nil && !h.Lost && h.Phase != Dropping
}

// Seal is the answer of a copy that neither leads nor follows under [Replication].Seal or a lower token.
// A copy without a position gives none.
type Seal struct {
	Node     NodeID
	Address  string
	Position Position
}

// MayRunPrimary checks what a chain with acks needs of the node of its next owner. [Replication.MayLead]
// checks the copy.
func (v *View) MayRunPrimary(chain ChainID, node NodeID) Verdict {
	switch n := v.Node(node); {
	case n == nil:
		return Refuse(UnknownNode, "node %s is not a member", node)
	case !n.HasAdapter():
		return Refuse(IneligibleTarget, "node %s has no adapter", node)
	case n.State != NodeAlive:
		return Refuse(IneligibleTarget, "node %s is %s", node, n.State)
	case v.Replication(chain).Retains(node):
		return Refuse(IneligibleTarget, "node %s keeps its copy as a version; see: holdfast chain versions %s",
			node, chain)
	case v.formerlyPooled(chain):
		return Refuse(RestoreGuard, whyHeld)
	}
	return Verdict{}
}

// counts reports whether the copy of c on node is a member, if c has acks.
func (v *View) counts(c *Chain, node NodeID) bool {
	return c.Spec.Acks == nil || v.Replication(c.ID).Member(node) != nil
}

// SealsNeeded returns how many seals a failover needs without that of the last primary.
func (r *Replication) SealsNeeded() int { return len(r.Members) - r.Acks }

// MayLead reports whether the seals prove that the copy on node has every confirmed write
// (docs/internals/rules.md#r2). seals has each node at most once.
func (r *Replication) MayLead(node NodeID, seals []Seal) bool {
	i := slices.IndexFunc(seals, func(s Seal) bool { return s.Node == node })
	if i < 0 || r.Doubted {
		return false
	}
	if len(r.Members) == 0 { // the first grant makes these seals the members
		return len(seals) > r.Acks && !slices.ContainsFunc(seals, func(s Seal) bool { return s.Position != Position{} })
	}
	if r.Member(node) == nil || !r.Lossy.reachedBy(seals[i].Position) {
		return false
	}
	covered := 0
	for _, s := range seals {
		if r.Member(s.Node) == nil || s.Position.Compare(seals[i].Position) > 0 {
			continue
		}
		if s.Node == r.Primary && (r.From == nil || s.Position.Compare(*r.From) >= 0) {
			return true
		}
		covered++
	}
	return covered >= r.SealsNeeded()
}
