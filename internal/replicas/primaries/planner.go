package primaries

import (
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Input is what a plan depends on.
type Input struct {
	View *placement.View
	Now  placement.Time
	// Listening is since when the leader has been listening without a pause: at the earliest, since its
	// election. No wait begins before.
	Listening placement.Time
	Standings placement.Standings
	// Renewed reports whether the present process of a node renewed its lease recently enough to become an
	// owner, and is not stopping.
	Renewed func(*placement.Node) bool
	Down    placement.ServiceDown // the node's adapter is not running
}

// Plan has operations that fit one log entry. The caller sets their Actor.
type Plan struct {
	Ops  []fsm.Op
	More bool           // the entry is full: plan again once it is committed
	Wake placement.Time // when the first wait ends; Never = nothing waits for time
}

// Planner plans for one term of a leader. The zero value is ready to use. One goroutine may plan, and any
// may use [Planner.Lag].
type Planner struct {
	mu     sync.Mutex // guards missed
	missed map[placement.ChainID]miss

	stalls map[placement.ChainID]stall
	blank  map[copyOn]placement.Time // since when these copies outside of S have had no position

	nextFull placement.Time // before which no pass reads the standings of all chains
}

// copyOn names the copy of a chain on a node.
type copyOn struct {
	chain placement.ChainID
	node  placement.NodeID
}

// Plan gives vacant chains a primary, changes the members of the others, and ends stalls.
func (p *Planner) Plan(in Input) Plan {
	view := *in.View
	view.Now, in.View = in.Now, &view
	p.forgetMisses(in.Now)
	p.forgetStalls(in.View)
	x := pass{Input: in, planner: p, granted: map[placement.NodeID]int{}, blank: map[copyOn]placement.Time{}}
	x.each("", func(c *placement.Chain, o *placement.Owner) {
		// Many new chains may wait for their copies, and cannot have enough seals until then.
		if len(o.Replication.Members) > 0 || len(c.Holders) > o.Replication.Acks {
			x.grant(c, o)
		}
	})
	x.all = in.Now >= p.nextFull
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if !x.plan.More && n.HasAdapter() {
			x.each(id, x.watch)
		}
		return true
	})
	if !x.plan.More {
		p.blank = x.blank
		if x.all {
			p.nextFull = in.Now.Add(min(time.Duration(x.watched/fullPassChains)*fullPassPause, fullPassPauseMax))
		}
	}
	return x.plan
}

// A plan follows each change of any chain, and reading all standings each time would take quadratic time. So after a
// pass that has read them all, the next such pass waits fullPassPause for every fullPassChains chains. With fewer
// chains, it does not wait. Vacant chains never wait, nor do those that gain or lose a copy.
const (
	fullPassChains   = 100
	fullPassPause    = 25 * time.Millisecond
	fullPassPauseMax = 500 * time.Millisecond
)

// watch plans for a chain that has a primary.
func (x *pass) watch(c *placement.Chain, o *placement.Owner) {
	if !x.all && hasWantedMembers(c, o.Replication) && x.before(x.planner.nextFull) {
		return
	}
	x.watched++
	checks := [...]func(*placement.Chain, *placement.Owner){x.changeMembers, x.watchStall, x.watchSpace, x.watchCeilings}
	for _, check := range checks {
		if !x.plan.More {
			check(c, o)
		}
	}
}

// hasWantedMembers reports whether no copy of c has to enter or leave S, or to be checked after a lossy grant.
func hasWantedMembers(c *placement.Chain, r *placement.Replication) bool {
	unwanted := func(m placement.Member) bool { return !c.Wanted(m.Node) }
	return r.Lossy == nil && len(r.Members) == len(c.Holders) && !slices.ContainsFunc(r.Members, unwanted)
}

// pass is one call of [Planner.Plan].
type pass struct {
	Input
	planner *Planner
	plan    Plan
	bytes   int                       // of plan.Ops, at most
	granted map[placement.NodeID]int  // by this plan
	blank   map[copyOn]placement.Time // for the next plan
	all     bool                      // it reads the standings of all chains
	watched int                       // chains with a primary whose standings it has read
}

// each visits the chains with acks that a node owns, or with "" the vacant ones, until the plan is full.
func (x *pass) each(node placement.NodeID, visit func(*placement.Chain, *placement.Owner)) {
	x.View.OwnedOn(node).Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if !x.plan.More && x.View.Replication(id) != nil {
			visit(x.View.Chain(id), x.View.Owner(id))
		}
		return !x.plan.More
	})
}

// add adds an operation. Half of an entry is left for the last one, and for the actors.
func (x *pass) add(reason string, body fsm.Body) {
	op := fsm.Op{Reason: reason[:min(len(reason), fsm.ReasonMax)], Body: body}
	size, _ := fsm.EncodedSize(op) // an error shows when it is proposed
	x.plan.Ops, x.bytes = append(x.plan.Ops, op), x.bytes+size
	x.plan.More = len(x.plan.Ops) == fsm.BatchOpsMax || x.bytes > fsm.BatchBytesMax/2
}

// before reports whether the pass is before t. If so, it requests a plan for then.
func (x *pass) before(t placement.Time) bool {
	if x.Now < t && (x.plan.Wake == placement.Never || t < x.plan.Wake) {
		x.plan.Wake = t
	}
	return x.Now < t
}

// blankWait is how long a copy without a position stays outside of S. As a member it is as bad as a dead
// machine until it is full, so it first gets time to find itself empty. But only a member is refilled, and a
// copy may have left S while it was half full.
const blankWait = 10 * time.Second

// changeMembers lets copies enter and leave S, and follows their addresses (docs/internals/rules.md#r1).
func (x *pass) changeMembers(c *placement.Chain, o *placement.Owner) {
	r := o.Replication
	if o.Token <= r.Seal { // it is giving the chain back
		return
	}
	var enter []fsm.Member
	var leave, checked []placement.NodeID
	primary := x.Standings.Of(c.ID, o.Node)
	asks := primary != nil && primary.Leads == o.Token && primary.DetachedAt == r.Revision
	for _, m := range r.Members {
		if r.Lossy != nil && slices.Contains(r.Lossy.Unchecked, m.Node) && mayRefill(r, x.Standings.Of(c.ID, m.Node)) {
			checked = append(checked, m.Node)
		}
		if asks && m.Node != o.Node && slices.Contains(primary.Detached, m.Node) {
			leave = append(leave, m.Node) // also if it is wanted again: the primary would never attach it
		} else if s := x.Standings.Of(c.ID, m.Node); s != nil && s.Error == "" && s.Address != m.Address {
			enter = append(enter, fsm.Member{Node: m.Node, Address: s.Address})
		}
	}
	for i := range c.Holders {
		if node := c.Holders[i].Node; r.Member(node) == nil && c.Wanted(node) {
			if s := x.Standings.Of(c.ID, node); mayRefill(r, s) && x.mayEnter(copyOn{c.ID, node}, s) {
				enter = append(enter, fsm.Member{Node: node, Address: s.Address})
			}
		}
	}
	if len(enter)+len(leave)+len(checked) > 0 {
		x.add("the copies have changed", &fsm.ChangeMembers{
			Chain: c.ID, Token: o.Token, Revision: r.Revision, Enter: enter, Leave: leave, Checked: checked,
		})
	}
}

// mayRefill reports whether the copy with the standing s has nothing that a lossy grant has left behind
// (docs/internals/rules.md#r10).
func mayRefill(r *placement.Replication, s *placement.Standing) bool {
	return r.Lossy == nil || (s != nil && s.Checked == r.Lossy.Token)
}

// mayEnter reports whether a wanted copy with the standing s may become a member now. Each member raises
// the number of seals that a failover needs, so it must be able to give one.
func (x *pass) mayEnter(at copyOn, s *placement.Standing) bool {
	if !s.Fresh(x.Now) || s.Error != "" || !x.View.MayRunPrimary(at.chain, at.node).OK() {
		return false
	}
	if s.Position != nil {
		return true
	}
	since, known := x.planner.blank[at]
	if !known {
		since = x.Now
	}
	x.blank[at] = since
	return !x.before(since.Add(blankWait))
}

// The pause after a hand-over that did not reach its successor doubles from missPause to missPauseMax.
const (
	missPause    = 5 * time.Second
	missPauseMax = 5 * time.Minute
)

// miss is the last hand-over of a chain that did not reach its successor. Each try locks clients out.
type miss struct {
	seal  placement.Token // of the primary that yielded
	pause time.Duration
	until placement.Time
}

// forgetMisses forgets the misses whose pause is long over.
func (p *Planner) forgetMisses(now placement.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	maps.DeleteFunc(p.missed, func(_ placement.ChainID, m miss) bool { return now > m.until.Add(missPauseMax) })
}

// pausedUntil returns the end of the pause after the last miss of a chain, or Never.
func (p *Planner) pausedUntil(chain placement.ChainID) placement.Time {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.missed[chain].until
}

// noteGrant records that the vacant o goes to node.
func (p *Planner) noteGrant(o *placement.Owner, node placement.NodeID, now placement.Time) {
	p.mu.Lock()
	defer p.mu.Unlock()
	switch last := p.missed[o.Chain]; {
	case o.To == "" || last.seal == o.Replication.Seal:
	case o.To == node:
		delete(p.missed, o.Chain)
	default:
		if p.missed == nil {
			p.missed = map[placement.ChainID]miss{}
		}
		pause := min(max(2*last.pause, missPause), missPauseMax)
		p.missed[o.Chain] = miss{o.Replication.Seal, pause, now.Add(pause)}
	}
}

// Lag returns the function with which package scheduler finds successors (docs/internals/rules.md#r5). For a
// while after a hand-over has missed its successor, and while the primary is busy, there is none, unless the
// owner's process is stopping.
func (p *Planner) Lag(in Input, stopping map[placement.Incarnation]bool) func(*placement.Chain, placement.NodeID) (time.Duration, bool) {
	return func(c *placement.Chain, node placement.NodeID) (time.Duration, bool) {
		waits := in.Now < p.pausedUntil(c.ID) || isBusy(&in, c)
		if waits && !stopping[in.View.Owner(c.ID).Incarnation] {
			return 0, false
		}
		lag, verdict := in.View.MaySucceed(c, node, in.Standings, in.Now)
		return lag, verdict.OK()
	}
}
