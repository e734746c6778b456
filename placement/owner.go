package placement

import (
	"fmt"
	"time"
)

// Token is a fencing token. Each owner of a chain gets a larger one than every owner before
// it, so storage that refuses smaller tokens refuses late writes of earlier owners.
type Token = uint64

// Owner is the ownership of one chain: the process that may act alone for it
// (docs/concepts/ownership.md). Every chain with Spec.Owned has one, if only a vacant one. A chain that
// is deleted keeps its Owner until the process has given the chain back. An Owner is
// immutable.
type Owner struct {
	Chain       ChainID
	Node        NodeID      // "" = vacant
	Incarnation Incarnation // the process that owns the chain
	Token       Token       // of the present owner; 0 = vacant
	Since       Time        // when the present owner was granted the chain, or the last one lost it
	Yielding    YieldCause  // why the owner must give the chain back; "" = it need not
	To          NodeID      // intended successor; "" = the leader chooses
	// Backoffs are the nodes that gave up the chain without having been asked. They get it
	// again only if no other node can own it.
	Backoffs []Backoff

	// These are only for the chains of pools; level 10.
	Pool    PoolID // of the worker, or of the chain if that is vacant
	Revoked bool   // the worker has not yielded in time, so its list no longer has the chain
	Moved   bool   // a worker has handed the chain over: its cooldown runs from Since
	// Suspicion is nil unless the chain's owner has crashed; level 12.
	Suspicion *Suspicion

	// Replication is only for chains with acks, whose To outlasts the ownership; level 11.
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

// BackedOff returns the failures of a node that gave the chain up a while ago, or nil. o may
// be nil.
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

// RetryPause returns how long a chain stays vacant if only nodes are left that gave it up, the best of them
// with b: so a service that fails at once does not fill the log.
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
	YieldImpaired YieldCause = "impaired"   // the node is slow, or its service does not answer; level 8
	YieldUnowned  YieldCause = "not-owned"  // the chain's spec no longer has owned
	YieldDeleted  YieldCause = "chain-gone" // the chain was deleted
	YieldReverted YieldCause = "reverted"   // the chain's content was replaced by another version
	YieldRestored YieldCause = "restored"   // the members of a chain with acks may be outdated; level 11
	// YieldConstraint says that a worker has more than its maximum, or lacks what the chain requires; level 12.
	YieldConstraint YieldCause = "constraint"
)

// Lease is what the state knows of a process that owns chains. The leader extends leases in
// memory; they are not in the state.
type Lease struct {
	Node       NodeID
	Chains     int  // how many it owns
	Superseded Time // when a newer process of the node was announced; Never = it is the newest
}

// LeaseHeartbeats is the least duration of a lease in raft heartbeats, so that a change of
// leader does not outlast it.
const LeaseHeartbeats = 6

// A stretched lease is stretchFactor times as long, but by no more than stretchMax (docs/internals/rules.md#w20).
const (
	stretchFactor = 3
	stretchMax    = 10 * time.Second
)

// LeaseTTL returns how long a lease lasts after its last renewal.
func (v *View) LeaseTTL() time.Duration {
	ttl := v.Config.LeaseTTL
	if v.LeasesStretched {
		ttl = min(stretchFactor*ttl, ttl+stretchMax)
	}
	return max(ttl, LeaseHeartbeats*v.Heartbeat.Timeout)
}

// LeaseValidFor returns how long a process may act after it began to renew a lease of length ttl. Its clock may be
// slow, and after a sleep of the machine it takes 100 ms to notice (docs/internals/rules.md#o3).
func LeaseValidFor(ttl time.Duration) time.Duration { return ttl*9/10 - 100*time.Millisecond }

// Owner returns the ownership of a chain, or nil if the chain needs no owner.
func (v *View) Owner(chain ChainID) *Owner {
	if v.Owners == nil {
		return nil
	}
	o, _ := v.Owners.Get(chain)
	return o
}

// OwnedOn returns the chains that processes of a node own. With node "", it returns those
// without an owner that need one, or that still need to be cleaned up.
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
	case o.Replication != nil: // its copy may be the only one with a write, so the leader chooses the moment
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

// ServiceDown reports whether the service of a node is not running now. Only the leader knows
// this; it is not in the state. nil = all run.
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
	case !v.counts(c, node):
		return Refuse(IneligibleTarget, "the copy of chain %s on node %s does not count yet", c.ID, node)
	case v.formerlyPooled(c.ID):
		return Refuse(RestoreGuard, whyHeld)
	}
	return Verdict{}
}

// MayReplace refuses a move to a node that is [View.Unable] to take over. It also refuses what
// [View.MayIsolate] does.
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

// Unable returns why node to cannot take the place of from as a holder of c, or "". from is nil for a copy that
// replaces none.
func (v *View) Unable(c *Chain, from, to *Node) string {
	switch {
	case c.Spec.Owned && from.CanOwn() && !to.CanOwn(): // the move would wait for a hand-over for ever
		return UnableToOwn
	case v.lacksContent(c) && (from.HasRunner() || v.hasRunnersBytes(c)) && to.EmptyReady():
		return UnableToCopy
	}
	return ""
}

// NextOwner returns the best node to own c besides the present owner, or nil. It prefers a
// node that has not given the chain up lately, then one that keeps its copy, then one that is not
// impaired, then one that takes new chains, then one whose [View.OwnerScore] reaches the floor, and then the one
// that owns least for its weight. owned returns how much a node would own with c, or -1 if it cannot become an
// owner now. No node owns a chain of a pool.
func (v *View) NextOwner(c *Chain, owned func(*Node) int) *Node {
	if v.formerlyPooled(c.ID) {
		return nil
	}
	o := v.Owner(c.ID)
	var best *Node
	var least ownerRank
	for i := range c.Holders {
		h := &c.Holders[i]
		n := v.Node(h.Node)
		if !o.Vacant() && o.Node == h.Node || !n.CanOwn() || !LiveOn(c, h, n) || !v.counts(c, h.Node) {
			continue
		}
		count := owned(n)
		if count < 0 {
			continue
		}
		rank := v.ownerRank(c, o, n)
		rank.load = float64(count) / max(n.Weight.Float(), 1e-6)
		if best == nil || rank.before(least) {
			best, least = n, rank
		}
	}
	return best
}

// Successor is [View.NextOwner] for an owner that can go on: it returns nil unless the next
// one is expected to stay.
func (v *View) Successor(c *Chain, owned func(*Node) int) *Node {
	n := v.NextOwner(c, owned)
	if n == nil {
		return nil
	}
	if rank := v.ownerRank(c, v.Owner(c.ID), n); rank.failures > 0 || rank.leaves {
		return nil
	}
	return n
}

// ownerRank says how suitable a node is as the next owner of a chain.
type ownerRank struct {
	failures int
	leaves   bool // the node, or the chain's copy from the node
	impaired bool
	closed   bool // the node gets no new chains
	low      int  // see View.lowness
	load     float64
}

func (v *View) ownerRank(c *Chain, o *Owner, n *Node) ownerRank {
	m := c.Rebalance()
	r := ownerRank{leaves: n.Leaving() || m != nil && m.From == n.ID, impaired: n.Impaired(), closed: n.Eligibility != Eligible}
	if b := o.BackedOff(n.ID, v.Now); b != nil {
		r.failures = b.Failures
	}
	r.low = v.lowness(c, n)
	return r
}

// lowness returns 0 unless the [View.OwnerScore] of n is below the floor of c. Then it returns 2 if another holder
// is better by more than the gap, because the chain would be handed over again, and else 1.
func (v *View) lowness(c *Chain, n *Node) int {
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
		if its, _ := v.OwnerScore(c, other); its > score+v.Config.GapFor(c.Spec) {
			return 2
		}
	}
	return 1
}

func (r ownerRank) before(than ownerRank) bool {
	switch {
	case r.failures != than.failures:
		return r.failures < than.failures
	case r.leaves != than.leaves:
		return than.leaves
	case r.impaired != than.impaired:
		return than.impaired
	case r.closed != than.closed:
		return than.closed
	case r.low != than.low:
		return r.low < than.low
	}
	return r.load < than.load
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
	case v.formerlyPooled(c.ID):
		return whyHeld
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
		gaveUp = fmt.Sprintf("the service on node %s gave it up %s", n.ID, times(b.Failures))
	}
	switch {
	case live == 0:
		return "no copy is live"
	case able == 0:
		return "no node with a live copy runs a service that can own it"
	}
	return gaveUp
}

func times(n int) string {
	if n == 1 {
		return "once"
	}
	return fmt.Sprintf("%d times", n)
}
