package placement

import (
	"fmt"
	"time"
)

// Token is a fencing token. Each owner of a chain gets a larger one than every owner before
// it, so storage that refuses smaller tokens refuses late writes of earlier owners.
type Token = uint64

// Owner is the ownership of one chain: the process that may act alone for it (docs/concepts/ownership.md).
// Every chain with Spec.Owned has this record, even while it is vacant. A chain that is deleted keeps its
// Owner until the process has given the chain back. An Owner is immutable.
type Owner struct {
	Chain       ChainID
	Node        NodeID      // "" = vacant
	Incarnation Incarnation // the process that owns the chain
	Token       Token       // the present owner's fencing token; 0 = vacant
	Since       Time        // when the present owner was granted the chain, or the last one lost it
	Yielding    YieldCause  // why the owner must give the chain back; "" = it need not
	To          NodeID      // intended successor; "" = the leader chooses
	// Backoffs are the nodes that gave up the chain without having been asked. They get it
	// again only if no other node can own it.
	Backoffs []Backoff

	// These are only for the chains of pools; since feature level 10.
	Pool    PoolID // the owning worker's pool or, while the chain is vacant, the chain's pool
	Revoked bool   // the worker did not yield in time, so the chain was removed from its assignments
	Moved   bool   // the chain came by a hand-over between workers, so its cooldown began at the time Since
	// Suspicion is the evidence that the chain crashes its workers. It is nil unless an owner of the chain has
	// crashed. Since feature level 12.
	Suspicion *Suspicion

	// Replication is set only for databases. A database also keeps its intended successor (the field To) while
	// it is vacant. Since feature level 11.
	Replication *Replication
}

// Vacant reports whether no process owns the chain. o may be nil.
func (o *Owner) Vacant() bool { return o == nil || o.Node == "" }

// MayWrite checks the token of a content write. While a chain has an owner, only the owner may
// write. The owner of a deleted chain may not write to a new one with the same id. o may be nil.
func (o *Owner) MayWrite(token Token) Verdict {
	free := o.Vacant() || o.Yielding == YieldDeleted
	switch {
	case free && token == 0 || !free && token == o.Token:
		return Verdict{}
	case free:
		return Refuse(StaleToken, "the chain has no owner now, so token %d is no longer valid", token)
	case token == 0:
		return Refuse(StaleToken, "node %s owns chain %s: only its owner may write, with its token", o.Node, o.Chain)
	}
	return Refuse(StaleToken, "token %d does not own chain %s: node %s does, with token %d", token, o.Chain, o.Node, o.Token)
}

// BackedOff returns the node's backoff if the node gave up the chain and the backoff has not expired.
// Otherwise it returns nil. o may be nil.
func (o *Owner) BackedOff(node NodeID, now Time) *Backoff {
	if o == nil {
		return nil
	}
	for i := range o.Backoffs {
		if b := &o.Backoffs[i]; b.Node == node && now < b.Until {
			return b
		}
	}
	return nil
}

// RetryPause returns how long a chain stays vacant before it is granted again to a node that gave it up. The
// pause applies when all nodes that can own the chain have given it up. It doubles with each failure, up to
// 10 s, so that a service that fails at once does not flood the Raft log with grants.
func (b *Backoff) RetryPause() time.Duration {
	return min(100*time.Millisecond<<min(b.Failures, 10), 10*time.Second)
}

// YieldCause says why an owner must give a chain back.
type YieldCause string

// Causes of a hand-over.
const (
	YieldOperator YieldCause = "operator"   // an operator requested it
	YieldLeaving  YieldCause = "leaving"    // the node drains, is in maintenance, stops, or has left
	YieldMove     YieldCause = "move"       // the owner's copy moves to another node
	YieldCopyGone YieldCause = "copy-gone"  // the owner no longer has a copy
	YieldBalance  YieldCause = "balance"    // the node owns more than its share, or scores below the floor
	YieldImpaired YieldCause = "impaired"   // the node is slow, or its service does not answer; since feature level 8
	YieldUnowned  YieldCause = "not-owned"  // Spec.Owned was turned off
	YieldDeleted  YieldCause = "chain-gone" // the chain was deleted
	YieldReverted YieldCause = "reverted"   // the chain's content was replaced by another version
	YieldRestored YieldCause = "restored"   // the members of a database may be outdated; since feature level 11
	// YieldConstraint says that a worker owns too many chains, or lacks what the chain requires. Since feature
	// level 12.
	YieldConstraint YieldCause = "constraint"
)

// Lease is what the state knows of a process that owns chains. The leader extends leases in
// memory; they are not in the state.
type Lease struct {
	Node       NodeID
	Chains     int  // how many it owns
	Superseded Time // when a newer process of the node was announced; Never = it is the newest
}

// LeaseHeartbeats is the minimum length of a lease, in heartbeat timeouts. It lets leases outlast a change
// of leader.
const LeaseHeartbeats = 6

// While the servers are overloaded, leases are stretched: they last leaseStretchFactor times as long, but
// at most leaseStretchMax longer (docs/internals/rules.md#w20).
const (
	leaseStretchFactor = 3
	leaseStretchMax    = 10 * time.Second
)

// LeaseTTL returns how long a lease lasts after its last renewal.
func (v *View) LeaseTTL() time.Duration {
	ttl := v.Config.LeaseTTL
	if v.LeasesStretched {
		ttl = min(leaseStretchFactor*ttl, ttl+leaseStretchMax)
	}
	return max(ttl, LeaseHeartbeats*v.Heartbeat.Timeout)
}

// LeaseValidFor returns how long a process may act after it began to renew a lease of length ttl. The result
// is less than ttl, so that the owner stops before the leader gives the chain to another process. A tenth is
// deducted in case the owner's clock runs slow, and 100 ms for the time that the owner needs to notice that
// its machine was suspended (docs/internals/rules.md#o3).
func LeaseValidFor(ttl time.Duration) time.Duration { return ttl*9/10 - 100*time.Millisecond }

// Owner returns the ownership of a chain, or nil if the chain needs no owner.
func (v *View) Owner(chain ChainID) *Owner {
	if v.Owners == nil {
		return nil
	}
	o, _ := v.Owners.Get(chain)
	return o
}

// OwnedOn returns the chains that the node's processes own. For the node "", it returns the vacant chains:
// those that wait for an owner, and those whose [Owner] record waits to be removed.
func (v *View) OwnedOn(node NodeID) ChainSet {
	if v.OwnedBy != nil {
		if set, ok := v.OwnedBy.Get(node); ok {
			return set
		}
	}
	return TableOf(map[ChainID]struct{}(nil))
}

// MustYield returns why the owner o must give back its chain, or "" if it need not. c is the
// chain, nil if it was deleted.
func (o *Owner) MustYield(c *Chain) YieldCause {
	if o.Vacant() {
		return ""
	}
	switch {
	case c == nil, o.Pool != "" && o.Pool != c.Spec.Pool:
		return YieldDeleted
	case o.Pool != "":
		return o.Yielding
	case (o.Replication != nil) != (c.Spec.Acks != nil):
		return YieldDeleted
	case o.Replication != nil: // the primary may have the only copy of a write, so the leader decides when it yields
		return o.Yielding
	case !c.Spec.Owned:
		return YieldUnowned
	}
	if h := c.Holder(o.Node); h == nil || h.Lost || h.Phase == Dropping {
		return YieldCopyGone
	}
	return o.Yielding
}

// CapabilityOwner has the value "yes" on a node whose service can own chains.
const CapabilityOwner = "owner"

// CanOwn reports whether the node runs a service that can own chains. n may be nil.
func (n *Node) CanOwn() bool {
	if n == nil {
		return false
	}
	owner, _ := n.Capabilities.Get(CapabilityOwner)
	return owner.Text == "yes"
}

// ServiceDown reports whether a node's service is down. Only the leader knows this; it is not in the state.
// A nil ServiceDown treats every service as running.
type ServiceDown func(*Node) bool

// On reports whether the service on n is not running.
func (down ServiceDown) On(n *Node) bool { return down != nil && down(n) }

// Leaving reports whether the node must hand over what it owns. n may be nil.
func (n *Node) Leaving() bool {
	return n == nil || n.Absent() || n.Draining() || n.State == NodeLeft
}

// MayOwn checks whether the present process of a node may become the owner of c: it needs a
// service, a live node and a live copy. For a chain of a pool, node is a worker; see [View.MayGrant].
func (v *View) MayOwn(c *Chain, node NodeID) Verdict {
	if c.Spec.Pool != "" {
		return v.mayOwnInPool(c, node)
	}
	n, h := v.Node(node), c.Holder(node)
	switch {
	case n == nil:
		return Refuse(UnknownNode, "node %s is not a member", node)
	case !n.CanOwn():
		return Refuse(IneligibleTarget, "node %s runs no service that can own chains", node)
	case n.State != NodeAlive:
		return Refuse(IneligibleTarget, "node %s is %s", node, n.State)
	case h == nil || !LiveOn(c, h, n):
		return Refuse(NotHolder, "node %s has no live copy of chain %s", node, c.ID)
	case !v.isMemberIfDatabase(c, node):
		return Refuse(IneligibleTarget, "the copy of chain %s on node %s does not count yet", c.ID, node)
	case v.isFormerPoolChain(c.ID):
		return Refuse(RestoreGuard, oldLeasesMessage)
	}
	return Verdict{}
}

// MayReplace checks whether a copy of the chain may move between the two nodes. The target must be able to do
// the old holder's job ([View.Unable]), and must keep the chain's isolation ([View.MayIsolate]).
func (v *View) MayReplace(c *Chain, from, to NodeID) Verdict {
	if why := v.Unable(c, v.Node(from), v.Node(to)); why != "" {
		return Refuse(IneligibleTarget, "node %s %s chain %s", to, why, c.ID)
	}
	return v.MayIsolate(c, from, to)
}

// The results of [View.Unable]. Each goes between the names of a node and a chain.
const (
	UnableToOwn  = "runs no service that can own"
	UnableToCopy = "has the built-in store, which cannot copy a runner's data of"
)

// Unable returns why the target node (to) cannot replace the old holder (from) of the chain, or "" if it can.
// from is nil if the new copy replaces no other.
func (v *View) Unable(c *Chain, from, to *Node) string {
	switch {
	case c.Spec.Owned && from.CanOwn() && !to.CanOwn(): // the move would wait for a hand-over for ever
		return UnableToOwn
	case v.lacksContent(c) && (from.HasRunner() || v.hasDataInRunner(c)) && to.EmptyReady():
		return UnableToCopy
	}
	return ""
}

// NextOwner returns the best node to own the chain, other than the present owner, or nil. It returns nil
// for a chain of a pool. In order of priority, it prefers a node that:
//
//   - has not given the chain up lately,
//   - is not leaving, and keeps its copy,
//   - is not [Node.Impaired],
//   - is eligible for new chains,
//   - has a [View.OwnerScore] that reaches the score floor,
//   - owns the least for its node weight.
//
// The callback returns how much a node would own with this chain, or -1 if the node cannot become an owner
// now.
func (v *View) NextOwner(c *Chain, owned func(*Node) int) *Node {
	if v.isFormerPoolChain(c.ID) {
		return nil
	}
	o := v.Owner(c.ID)
	var best *Node
	var bestRank ownerRank
	for i := range c.Holders {
		h := &c.Holders[i]
		n := v.Node(h.Node)
		if !o.Vacant() && o.Node == h.Node || !n.CanOwn() || !LiveOn(c, h, n) || !v.isMemberIfDatabase(c, h.Node) {
			continue
		}
		count := owned(n)
		if count < 0 {
			continue
		}
		rank := v.ownerRank(c, o, n)
		rank.load = float64(count) / max(n.Weight.Float(), 1e-6)
		if best == nil || rank.isBetterThan(bestRank) {
			best, bestRank = n, rank
		}
	}
	return best
}

// Successor is [View.NextOwner] for a voluntary hand-over. It returns nil if the best candidate is unlikely to
// keep the chain, because that node has recently given the chain up, is leaving, or is losing its copy.
func (v *View) Successor(c *Chain, owned func(*Node) int) *Node {
	n := v.NextOwner(c, owned)
	if n == nil {
		return nil
	}
	if rank := v.ownerRank(c, v.Owner(c.ID), n); rank.timesGivenUp > 0 || rank.isLeaving {
		return nil
	}
	return n
}

// ownerRank says how suitable a node is as the next owner of a chain.
type ownerRank struct {
	timesGivenUp int
	isLeaving    bool // the node is leaving, or its copy of the chain is moving away
	impaired     bool
	ineligible   bool // the node gets no new chains
	scorePenalty int  // 0 to 2; see View.lowScorePenalty
	load         float64
}

func (v *View) ownerRank(c *Chain, o *Owner, n *Node) ownerRank {
	m := c.Rebalance()
	r := ownerRank{
		isLeaving:  n.Leaving() || m != nil && m.From == n.ID,
		impaired:   n.Impaired(),
		ineligible: n.Eligibility != Eligible,
	}
	if b := o.BackedOff(n.ID, v.Now); b != nil {
		r.timesGivenUp = b.Failures
	}
	r.scorePenalty = v.lowScorePenalty(c, n)
	return r
}

// lowScorePenalty rates the node's [View.OwnerScore] for the chain; a lower result is better. It returns 0 if the
// score is unknown or reaches the floor, and 1 if the score is below the floor. It returns 2 if, in addition,
// another holder is better by more than the gap, because the chain would soon be handed over again.
func (v *View) lowScorePenalty(c *Chain, n *Node) int {
	if v.OwnerScore == nil {
		return 0
	}
	score, known := v.OwnerScore(c, n)
	if !known || score == NoScore || score >= v.Config.FloorFor(c.Spec) {
		return 0
	}
	for i := range c.Holders {
		other := v.Node(c.Holders[i].Node)
		if !other.CanOwn() || !LiveOn(c, &c.Holders[i], other) {
			continue
		}
		if otherScore, _ := v.OwnerScore(c, other); otherScore > score+v.Config.GapFor(c.Spec) {
			return 2
		}
	}
	return 1
}

func (r ownerRank) isBetterThan(other ownerRank) bool {
	switch {
	case r.timesGivenUp != other.timesGivenUp:
		return r.timesGivenUp < other.timesGivenUp
	case r.isLeaving != other.isLeaving:
		return other.isLeaving
	case r.impaired != other.impaired:
		return other.impaired
	case r.ineligible != other.ineligible:
		return other.ineligible
	case r.scorePenalty != other.scorePenalty:
		return r.scorePenalty < other.scorePenalty
	}
	return r.load < other.load
}

// Owns reports whether a process of node owns a chain, which may be deleted. The copy on
// node then stays until the process has given the chain back.
func (v *View) Owns(chain ChainID, node NodeID) bool {
	o := v.Owner(chain)
	return !o.Vacant() && o.Node == node
}

// WhyVacant returns why c, which needs an owner, has none.
func (v *View) WhyVacant(c *Chain) string {
	switch {
	case c.Spec.Pool != "":
		return v.whyVacantInPool(c)
	case v.isFormerPoolChain(c.ID):
		return oldLeasesMessage
	}
	live, able := 0, 0
	gaveUp := ""
	for i := range c.Holders {
		n := v.Node(c.Holders[i].Node)
		if !LiveOn(c, &c.Holders[i], n) {
			continue
		}
		live++
		if !n.CanOwn() {
			continue
		}
		able++
		b := v.Owner(c.ID).BackedOff(n.ID, v.Now)
		if b == nil {
			return "a new owner is being chosen"
		}
		gaveUp = fmt.Sprintf("the service on node %s gave it up %s", n.ID, formatRepeatCount(b.Failures))
	}
	switch {
	case live == 0:
		return "no copy is live"
	case able == 0:
		return "no node with a live copy runs a service that can own it"
	}
	return gaveUp
}

func formatRepeatCount(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}
