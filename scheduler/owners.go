package scheduler

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/relief"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
)

// OwnerInput is the input of [Owners].
type OwnerInput struct {
	View *placement.View
	Now  placement.Time
	// Renewed reports whether the present process of a node renewed its lease recently
	// enough to become an owner.
	Renewed func(*placement.Node) bool
	// Down nodes get only vacant chains that no other node can own.
	Down placement.ServiceDown
	// Stopping are processes that are about to end. They hand over what they own.
	Stopping map[placement.Incarnation]bool
	// Balance asks for hand-overs from nodes that own more than their share, too, unless the plan
	// has grants: they come first, and to balance many chains takes long.
	Balance bool
	// Lag is as in [Input].
	Lag func(*placement.Chain, placement.NodeID) (lag time.Duration, fit bool)
	// Unreplicated is as in [Input].
	Unreplicated func(placement.ChainID, placement.NodeID) string
}

// OwnerPlan says which chains get an owner, and which owners must hand over.
type OwnerPlan struct {
	Grants    []OwnerGrant
	HandOvers []OwnerHandOver
	More      bool // the plan has reached its limits: there is more to do
}

// OwnerGrant makes the present process of Node the owner of vacant chains.
type OwnerGrant struct {
	Node   *placement.Node
	Chains []placement.ChainID
}

// OwnerHandOver asks the owner of a chain to give it back to another node.
type OwnerHandOver struct {
	Chain placement.ChainID
	To    placement.NodeID
	Cause placement.YieldCause
}

// Limits of an [OwnerPlan].
const (
	grantsMax    = 16_384
	handOversMax = 256 // per node, including those that have not ended
)

// Owners plans the owners of chains (docs/concepts/ownership.md). A vacant chain goes to the holder that owns least
// for its weight and load capacity. Nodes that are about to stop, or are impaired, hand over what they own. A
// database is handed over only to a replica with a small lag. A vacant database gets no owner here, because its
// replicas must be sealed first (docs/internals/rules.md#r2).
func Owners(in OwnerInput) OwnerPlan {
	if !in.View.NodesOwn() {
		return OwnerPlan{}
	}
	view := *in.View
	view.Now = in.Now
	p := ownerPass{OwnerInput: in, view: &view, owned: ownedByNode{}, down: ownedByNode{}, grants: map[placement.NodeID]int{}}
	p.rules = &pass{Input: Input{Now: in.Now, Unreplicated: in.Unreplicated}, view: &view}
	if relief.Paced(&view) {
		p.rules.pushed = scoring.PushedIn(&view, in.Now)
	}
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		switch {
		case !n.CanOwn() || n.State != placement.NodeAlive || !in.Renewed(n):
		case in.Down.On(n):
			p.down[id] = ownedOn(&view, id)
		default:
			p.owned[id] = ownedOn(&view, id)
		}
		return true
	})
	if len(p.owned)+len(p.down) == 0 {
		return OwnerPlan{}
	}
	p.size = ownerSizes(&view)
	p.grantVacant()
	adapters := false
	view.EachNodeLease(func(process placement.Incarnation, lease placement.Lease) bool {
		n := view.Node(lease.Node)
		adapters = adapters || n.HasAdapter()
		switch {
		case n.Leaving() || in.Stopping[process]:
			p.handOver(lease.Node, process, placement.YieldLeaving)
		case n.Impaired():
			p.handOver(lease.Node, process, placement.YieldImpaired)
		case n.HasAdapter():
			p.handOver(lease.Node, process, placement.YieldCopyGone)
		}
		return true
	})
	if in.Balance && len(p.plan.Grants) == 0 {
		p.balanceAmong(false)
		if adapters {
			p.balanceAmong(true)
		}
		p.limitRefills()
	}
	return p.plan
}

// ownerPass is one call of [Owners].
type ownerPass struct {
	OwnerInput
	view   *placement.View // at the time of the pass
	rules  *pass           // knows holds, floor and gap; it has no index and no scorer
	plan   OwnerPlan
	owned  ownedByNode              // the nodes that may become owners
	down   ownedByNode              // nodes whose service is down; they own only as a last resort
	grants map[placement.NodeID]int // index in plan.Grants
	size   nodeSizes
}

// ownedByNode is how much nodes own after the plan. See ownedOn.
type ownedByNode map[placement.NodeID]int

// loadWith returns a function that says how much a node would own, relative to its size, if it also got the chain.
// The function returns -1 for a node that is not a candidate.
func (p *ownerPass) loadWith(c *placement.Chain, candidates ownedByNode) func(*placement.Node) int {
	part := ownedPart(p.view, c)
	return func(n *placement.Node) int {
		if count, ok := candidates[n.ID]; ok {
			return p.size.relative(n, count+part)
		}
		return -1
	}
}

// grantVacant gives vacant chains an owner.
func (p *ownerPass) grantVacant() {
	left := grantsMax
	p.view.OwnedOn("").Ascend("", func(id placement.ChainID, _ struct{}) bool {
		c, o := p.view.Chain(id), p.view.Owner(id)
		if o.Replication != nil { // a database's replicas must be sealed first (docs/internals/rules.md#r2)
			return true
		}
		n, among := p.view.NextOwner(c, p.loadWith(c, p.owned)), p.owned
		if n == nil {
			n, among = p.view.NextOwner(c, p.loadWith(c, p.down)), p.down
		}
		if n == nil || p.awaitsBetterCopy(c, n) {
			return true
		}
		if b := o.BackedOff(n.ID, p.Now); b != nil && p.Now < o.Since.Add(b.RetryPause()) {
			return true // all candidates gave it up
		}
		if left--; left < 0 {
			p.plan.More = true
			return false
		}
		i, ok := p.grants[n.ID]
		if !ok {
			i = len(p.plan.Grants)
			p.grants[n.ID], p.plan.Grants = i, append(p.plan.Grants, OwnerGrant{Node: n})
		}
		p.plan.Grants[i].Chains = append(p.plan.Grants[i].Chains, id)
		among[n.ID] += ownedPart(p.View, c)
		return true
	})
}

// firstOwnerWait is how long a new chain waits for a copy that would be a better owner.
const firstOwnerWait = time.Second

// awaitsBetterCopy reports whether the new chain c should not go to n yet. Its holders get their copies and their
// leases at about the same time. If the first were below the floor, it would keep the chain for all of owner_cooldown.
func (p *ownerPass) awaitsBetterCopy(c *placement.Chain, n *placement.Node) bool {
	if p.view.OwnerScore == nil {
		return false
	}
	score, known := p.view.OwnerScore(c, n)
	isNew := p.Now < c.Holder(n.ID).Since.Add(firstOwnerWait)
	if !known || !isNew || !p.rules.belowFloor(c, score) {
		return false
	}
	r := p.rules.newRuling(proposal{kind: handingOver, chain: c, from: n.ID, score: score})
	return slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		return p.view.Node(h.Node).CanOwn() && r.isBetterOwner(h.Node)
	})
}

// toHandOver asks for up to handOversMax hand-overs of a process. Those that have not ended count.
func (p *ownerPass) handOver(node placement.NodeID, process placement.Incarnation, cause placement.YieldCause) {
	limit := handOversMax
	p.view.OwnedOn(node).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		o, c := p.view.Owner(id), p.view.Chain(id)
		switch {
		case o.Incarnation != process:
			return true
		case o.Yielding != "":
			limit--
			return limit > 0
		case cause == placement.YieldCopyGone && c.Wanted(node):
			return true
		}
		next := successor(p.view, c, p.Lag, p.loadWith(c, p.owned))
		if next == nil || (cause == placement.YieldImpaired && next.Impaired() && c.Wanted(node)) {
			return true
		}
		p.plan.HandOvers = append(p.plan.HandOvers, OwnerHandOver{id, next.ID, cause})
		p.owned[next.ID] += ownedPart(p.view, c)
		if _, ok := p.owned[node]; ok {
			p.owned[node] -= ownedPart(p.view, c)
		}
		limit--
		return limit > 0
	})
}

// mayRefill reports whether the scores of users let the rebalancer hand c over to n.
func (l *ownerBalancer) mayRefill(c *placement.Chain, n *placement.Node) bool {
	if l.view.OwnerScore == nil {
		return true
	}
	fill := 0.0
	if l.mean > 0 {
		fill = l.load(n.ID) / l.mean
	}
	hold, _ := l.rules.ownerHold(c, n, fill)
	score, known := l.view.OwnerScore(c, n)
	return hold == relief.NotHeld && known && !l.rules.belowFloor(c, score)
}

// unfitSampleSize is how many of a node's chains isUnfitToOwn examines.
const unfitSampleSize = 32

// isUnfitToOwn reports whether n owns nothing, and seems to be below the floor for all of its chains. It then has
// no share. Otherwise the other nodes would exceed theirs, and every pass would search all their chains in vain.
func (l *ownerBalancer) isUnfitToOwn(n *placement.Node) bool {
	if l.view.OwnerScore == nil || l.weight[n.ID] > 0 {
		return false
	}
	low, reaches := 0, false
	l.view.ChainsOn(n.ID, func(c *placement.Chain, _ *placement.Holder) bool {
		if c.Spec.Owned {
			reaches = l.mayRefill(c, n)
			low++
		}
		return !reaches && low < unfitSampleSize
	})
	return low > 0 && !reaches
}

// ownsDatabases reports whether a node is of the kind that owns databases, and no other chains.
func (p *ownerPass) ownsDatabases(n *placement.Node) bool {
	return p.view.FeatureLevel >= placement.ReplicationLevel && n.HasAdapter()
}

// limitRefills keeps at most one balancing hand-over to each node that is recovering from a low score; see
// [relief.Recovers]. The state machine counts that hand-over against the node's evict_share, so the next plan knows
// whether the node may get more.
func (p *ownerPass) limitRefills() {
	refilled := map[NodeID]bool{}
	p.plan.HandOvers = slices.DeleteFunc(p.plan.HandOvers, func(h OwnerHandOver) bool {
		if h.Cause != placement.YieldBalance || !relief.Recovers(p.view, p.view.Node(h.To)) {
			return false
		}
		again := refilled[h.To]
		refilled[h.To] = true
		return again
	})
}
