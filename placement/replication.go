package placement

import (
	"cmp"
	"fmt"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
)

// ReplicationLevel is the feature level that adds databases: chains whose spec sets Acks
// (docs/internals/rules.md#replicas).
const ReplicationLevel = feature.Replication

// CapabilityAdapter has the value "yes" on a node with an adapter. Such nodes hold databases, and no other
// chains.
const CapabilityAdapter = "holdfast.adapter"

// HasAdapter reports whether the node has an adapter, and so can hold databases. n may be nil.
func (n *Node) HasAdapter() bool {
	if n == nil {
		return false
	}
	adapter, _ := n.Capabilities.Get(CapabilityAdapter)
	return adapter.Text == "yes"
}

// Suits reports whether the node is of the kind that a chain needs. A database needs a node with an adapter,
// and any other chain needs a node without one.
func (n *Node) Suits(s *Spec) bool { return n.HasAdapter() == (s.Acks != nil) }

// whyAdapterMismatch returns why the node fails [Node.Suits] for the chain, as a phrase to follow the node's name, or
// "". Below [ReplicationLevel] it returns "", because the state machine ignores adapters there.
func (v *View) whyAdapterMismatch(c *Chain, n *Node) string {
	switch {
	case v.FeatureLevel < ReplicationLevel || n.Suits(c.Spec):
		return ""
	case c.Spec.Acks != nil:
		return "has no adapter, which a chain with acks needs"
	}
	return "has an adapter, and so holds only chains with acks"
}

// checkAcks validates Acks, which must not be nil. The spec's defaults must already be filled in.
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

// MayHaveAcks returns an error if an update of the spec would change Acks, which is fixed when the chain is
// created. nil keeps the present value.
func (c *Chain) MayHaveAcks(acks *int) error {
	switch {
	case acks == nil || sameValue(acks, c.Spec.Acks):
		return nil
	case c.Spec.Acks == nil:
		return FieldErrorf("acks", "chain %s was created without acks, and that never changes; create another chain", c.ID)
	}
	return FieldErrorf("acks", "chain %s was created with acks %d, and that never changes; create another chain", c.ID, *c.Spec.Acks)
}

// MayHaveContent refuses a request about content if the chain is a database or belongs to a pool. c may be
// nil.
func (c *Chain) MayHaveContent() Verdict {
	if c != nil && c.Spec.Acks != nil {
		return Refuse(Invalid, "chain %s has acks: its own software keeps its data, so it has no content", c.ID)
	}
	return c.MayHaveCopies()
}

// Position says how far a copy of a database is in the history of writes, like a term and an index in Raft. A
// new, empty copy has the zero value.
type Position struct {
	Token  Token  // the latest fencing token that is recorded in the copy's own data
	Offset uint64 // in the software's own unit; it grows with each write under one token
}

// Compare orders positions by token, then by offset (docs/internals/rules.md#r3).
func (p Position) Compare(q Position) int {
	return cmp.Or(cmp.Compare(p.Token, q.Token), cmp.Compare(p.Offset, q.Offset))
}

// String returns "TOKEN/OFFSET".
func (p Position) String() string { return fmt.Sprintf("%d/%d", p.Token, p.Offset) }

// Member is a copy in the replica set of a database. It may hold confirmed writes, so a failover must take it
// into account.
type Member struct {
	Node    NodeID
	Address string // at which clients and replicas reach the copy
}

// Replication is what the state knows of a database, besides its owner. It is immutable.
type Replication struct {
	// ID identifies the database's data, even among chains with the same name in other clusters or from
	// earlier times. It consists of the first 8 characters of the lineage, "-", and the revision at which the
	// chain was created.
	ID   string
	Acks int
	// Members is the replica set, including the primary, sorted by node. The rules call it S
	// (docs/internals/rules.md#r1). It is empty until the first primary is chosen. A member may stay listed after
	// its holder, or even its node, has been removed.
	Members  []Member
	Revision Revision // the revision at which Members last changed
	// Seal is the fencing token up to which all ownerships have ended. To seal, a copy must stop leading and
	// following under this token and all lower ones. It is never 0.
	Seal    Token
	Primary NodeID    // the owner, or the last one; "" = there has been none
	From    *Position // the position of Primary when it was chosen; nil = none
	// Doubted says that Members may be outdated after a recovery or a restore, so only an operator can choose the
	// next primary (docs/internals/rules.md#r7).
	Doubted bool

	// The following fields exist from [KeptDataLevel] on.

	Lossy *LossyGrant // the last choice of a primary that may have lost writes; nil = none
	// Retained lists the nodes that store a kept version of the database under this ID. They cannot also hold
	// a current copy.
	Retained []NodeID

	// DirectTTL is the longest that a direct renewal of the present or last primary's lease can last. A direct
	// renewal comes from a replica instead of the leader (docs/internals/rules.md#r11). The value never shrinks
	// until the next primary is chosen. 0 = this primary gets no direct renewals.
	DirectTTL time.Duration

	// The following fields exist from feature level 15 on (docs/internals/rules.md#r12).

	Ceilings []Ceiling // oldest first
	Written  *Position // no client wrote between this position and the primary's start (From); nil = unknown
}

// Replication returns the replication state of a database. It returns nil for any other chain, and while the
// owner of a deleted chain with that id is still giving it back.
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

// Retains reports whether the node stores a kept version of the database; see the field Retained. r may be
// nil.
func (r *Replication) Retains(node NodeID) bool { return r != nil && slices.Contains(r.Retained, node) }

// hasDoubtedMembers reports whether the chain is a database whose list of members may be outdated, so that any copy may
// have its latest writes (docs/internals/rules.md#r9).
func (v *View) hasDoubtedMembers(c *Chain) bool {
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

// Seal is the final position of a copy under a former primary. The copy reports it after it has stopped
// leading or following under [Replication].Seal and all lower fencing tokens. A copy without a position
// reports no seal.
//
// A failover compares seals, because any other position may still grow: replica B could confirm one more write
// of the old primary A after the leader had chosen replica C, and that write would be lost.
type Seal struct {
	Node     NodeID
	Address  string
	Position Position
}

// MayRunPrimary checks whether a node can run the primary of a database. It does not check the data of the
// node's copy; [Replication.MayLead] does.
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
	case v.isFormerPoolChain(chain):
		return Refuse(RestoreGuard, oldLeasesMessage)
	}
	return Verdict{}
}

// isMemberIfDatabase reports whether the node's copy is a [Member] of the database. It returns true if the
// chain is not a database.
func (v *View) isMemberIfDatabase(c *Chain, node NodeID) bool {
	return c.Spec.Acks == nil || v.Replication(c.ID).Member(node) != nil
}

// SealsNeeded returns how many seals a failover needs if the last primary has not sealed.
func (r *Replication) SealsNeeded() int { return len(r.Members) - r.Acks }

// MayLead reports whether the seals prove that the node's copy has every confirmed write
// (docs/internals/rules.md#r2). seals has each node at most once.
//
// A confirmed write is on the primary and on Acks replicas, so any len(Members)-Acks members include one that
// has the write. Take primary A, replicas B and C, and Acks 1. If A dies, B's seal alone proves nothing,
// because only C may have confirmed the last write. Once both have sealed, the one that is further ahead may
// lead. A copy that has reached the last primary's own seal needs no other seals.
func (r *Replication) MayLead(node NodeID, seals []Seal) bool {
	i := slices.IndexFunc(seals, func(s Seal) bool { return s.Node == node })
	if i < 0 || r.Doubted {
		return false
	}
	if len(r.Members) == 0 { // the nodes of these seals become the members when the first primary is chosen
		return len(seals) > r.Acks && !slices.ContainsFunc(seals, func(s Seal) bool { return s.Position != Position{} })
	}
	if r.Member(node) == nil || !r.Lossy.isStartReachedBy(seals[i].Position) {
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
