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
	// Down lists the nodes whose service is down. They get only vacant chains that no other node can own.
	Down placement.ServiceDown
	// Stopping are processes that are about to end. They hand over what they own.
	Stopping map[placement.Incarnation]bool
	// Balance also requests hand-overs from nodes that own more than their share. Balancing many chains is slow, so it
	// is skipped if the plan has grants, which are more urgent.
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

// OwnerHandOver asks the owner of a chain to hand the chain over to another node.
type OwnerHandOver struct {
	Chain placement.ChainID
	To    placement.NodeID
	Cause placement.YieldCause
}

// Limits of an [OwnerPlan].
const (
	grantsMax    = 16_384
	handOversMax = 256 // per node, including hand-overs already under way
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
	p := ownerPass{
		OwnerInput:     in,
		view:           &view,
		candidateLoads: ownedByNode{},
		downNodeLoads:  ownedByNode{},
		grantIndexOf:   map[placement.NodeID]int{},
	}
	p.rulePass = &pass{Input: Input{Now: in.Now, Unreplicated: in.Unreplicated}, view: &view}
	if relief.Paced(&view) {
		p.rulePass.pushedScores = scoring.PushedIn(&view, in.Now)
	}
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		switch {
		case !n.CanOwn() || n.State != placement.NodeAlive || !in.Renewed(n):
		case in.Down.On(n):
			p.downNodeLoads[id] = ownerLoadOn(&view, id)
		default:
			p.candidateLoads[id] = ownerLoadOn(&view, id)
		}
		return true
	})
	if len(p.candidateLoads)+len(p.downNodeLoads) == 0 {
		return OwnerPlan{}
	}
	p.capacities = ownerCapacities(&view)
	p.grantVacant()
	adapters := false
	view.EachNodeLease(func(process placement.Incarnation, lease placement.Lease) bool {
		n := view.Node(lease.Node)
		adapters = adapters || n.HasAdapter()
		switch {
		case n.Leaving() || in.Stopping[process]:
			p.handOverChainsOf(lease.Node, process, placement.YieldLeaving)
		case n.Impaired():
			p.handOverChainsOf(lease.Node, process, placement.YieldImpaired)
		case n.HasAdapter():
			p.handOverChainsOf(lease.Node, process, placement.YieldCopyGone)
		}
		return true
	})
	if in.Balance && len(p.plan.Grants) == 0 {
		p.balanceOwners(false)
		if adapters {
			p.balanceOwners(true)
		}
		p.limitHandOversToRecovering()
	}
	return p.plan
}

// ownerPass is one call of [Owners].
type ownerPass struct {
	OwnerInput
	view           *placement.View // the state, with Now set to the time of the pass
	rulePass       *pass           // a pass without index or scorer, to check holds, floor and gap
	plan           OwnerPlan
	candidateLoads ownedByNode              // the nodes that may become owners
	downNodeLoads  ownedByNode              // nodes whose service is down; they own only as a last resort
	grantIndexOf   map[placement.NodeID]int // index in plan.Grants
	capacities     nodeCapacities
}

// ownedByNode is each node's load as an owner, including planned changes; see ownerLoadOn.
type ownedByNode map[placement.NodeID]int

// loadWith returns a function that says how much a node would own, relative to its size, if it also got the chain.
// The function returns -1 for a node that is not a candidate.
func (p *ownerPass) loadWith(c *placement.Chain, candidates ownedByNode) func(*placement.Node) int {
	part := ownershipLoad(p.view, c)
	return func(n *placement.Node) int {
		if count, ok := candidates[n.ID]; ok {
			return p.capacities.loadPerCapacity(n, count+part)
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
		n, among := p.view.NextOwner(c, p.loadWith(c, p.candidateLoads)), p.candidateLoads
		if n == nil {
			n, among = p.view.NextOwner(c, p.loadWith(c, p.downNodeLoads)), p.downNodeLoads
		}
		if n == nil || p.awaitsBetterCopy(c, n) {
			return true
		}
		if b := o.BackedOff(n.ID, p.Now); b != nil && p.Now < o.Since.Add(b.RetryPause()) {
			return true // even the best candidate has just given the chain up, so wait
		}
		if left--; left < 0 {
			p.plan.More = true
			return false
		}
		i, ok := p.grantIndexOf[n.ID]
		if !ok {
			i = len(p.plan.Grants)
			p.grantIndexOf[n.ID], p.plan.Grants = i, append(p.plan.Grants, OwnerGrant{Node: n})
		}
		p.plan.Grants[i].Chains = append(p.plan.Grants[i].Chains, id)
		among[n.ID] += ownershipLoad(p.View, c)
		return true
	})
}

// firstOwnerWait is how long a new chain waits for a copy that would be a better owner.
const firstOwnerWait = time.Second

// awaitsBetterCopy reports whether a new chain should wait for a better owner than the given node. The holders of a
// new chain become ready at about the same time. Without the wait, a node below the floor could win that race, and
// would keep the chain for all of owner_cooldown.
func (p *ownerPass) awaitsBetterCopy(c *placement.Chain, n *placement.Node) bool {
	if p.view.OwnerScore == nil {
		return false
	}
	score, known := p.view.OwnerScore(c, n)
	isNew := p.Now < c.Holder(n.ID).Since.Add(firstOwnerWait)
	if !known || !isNew || !p.rulePass.isBelowFloor(c, score) {
		return false
	}
	r := p.rulePass.newRuling(proposal{kind: handingOver, chain: c, from: n.ID, score: score})
	return slices.ContainsFunc(c.Holders, func(h placement.Holder) bool {
		return p.view.Node(h.Node).CanOwn() && r.isBetterOwner(h.Node)
	})
}

// handOverChainsOf plans hand-overs of the chains that a process owns. It stops at handOversMax, including the
// hand-overs already under way.
func (p *ownerPass) handOverChainsOf(node placement.NodeID, process placement.Incarnation, cause placement.YieldCause) {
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
		next := pickSuccessor(p.view, c, p.Lag, p.loadWith(c, p.candidateLoads))
		if next == nil || (cause == placement.YieldImpaired && next.Impaired() && c.Wanted(node)) {
			return true
		}
		p.plan.HandOvers = append(p.plan.HandOvers, OwnerHandOver{id, next.ID, cause})
		p.candidateLoads[next.ID] += ownershipLoad(p.view, c)
		if _, ok := p.candidateLoads[node]; ok {
			p.candidateLoads[node] -= ownershipLoad(p.view, c)
		}
		limit--
		return limit > 0
	})
}

// scoresAllowHandOver reports whether user-supplied scores let the rebalancer hand the chain over to the node.
func (l *ownerBalancer) scoresAllowHandOver(c *placement.Chain, n *placement.Node) bool {
	if l.view.OwnerScore == nil {
		return true
	}
	hold, _ := l.rulePass.handOverHold(c, n)
	score, known := l.view.OwnerScore(c, n)
	return hold == relief.NotHeld && known && !l.rulePass.isBelowFloor(c, score)
}

// unfitSampleSize is how many of a node's chains isUnfitToOwn examines.
const unfitSampleSize = 32

// isUnfitToOwn reports whether the node owns nothing, and its scores forbid owning any chain in a sample of its
// chains. Such a node is left out when fair shares are computed. If it were counted, all other nodes would look
// overloaded, and every pass would search their chains in vain.
func (l *ownerBalancer) isUnfitToOwn(n *placement.Node) bool {
	if l.view.OwnerScore == nil || l.weightOn[n.ID] > 0 {
		return false
	}
	low, reaches := 0, false
	l.view.ChainsOn(n.ID, func(c *placement.Chain, _ *placement.Holder) bool {
		if c.Spec.Owned {
			reaches = l.scoresAllowHandOver(c, n)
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

// limitHandOversToRecovering keeps at most one balancing hand-over to each node that is recovering from a low
// score; see [relief.Recovers]. The state machine counts that hand-over against the node's evict_share, so the next
// plan knows whether the node may get more.
func (p *ownerPass) limitHandOversToRecovering() {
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
