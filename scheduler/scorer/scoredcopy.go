package scorer

import (
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// chainContext is the chain being scored, with values that are the same for all of its copies.
type chainContext struct {
	*placement.Chain
	spec            *placement.Spec // the spec from which preferences, floor and gap were computed
	preferences     *preferences    // nil = none
	floor, gap      placement.Score
	missing         int
	suspect         bool  // the chain may overload whichever node holds it
	held            []int // nodes with a holder in any phase
	stay            []int // nodes whose copy stays
	apart, together []scheduler.Peers
	pushedRows      scoring.Opinions // the pushed scores that apply to the chain

	copies []*scoredCopy // the copies scored so far; entries beyond the length are reused
}

// setChain selects the chain to score. ok is false if it does not exist.
func (b *passScores) setChain(id placement.ChainID) (ok bool) {
	b.refresh()
	if b.current.Chain != nil && b.current.ID == id {
		return true
	}
	c := b.view.Chain(id)
	if c != nil {
		b.setCurrent(c)
	}
	return c != nil
}

// setCurrent makes c the chain that is being scored.
func (b *passScores) setCurrent(c *placement.Chain) {
	cur := &b.current
	if cur.spec != c.Spec {
		cur.spec, cur.preferences = c.Spec, b.preferencesOfSpec(c.Spec)
		cur.floor, cur.gap = b.view.Config.FloorFor(c.Spec), b.view.Config.GapFor(c.Spec)
	}
	cur.Chain, cur.missing, cur.held, cur.stay, cur.copies = c, b.view.Missing(c), cur.held[:0], cur.stay[:0], cur.copies[:0]
	cur.pushedRows = b.pushed.For(c)
	cur.suspect = slices.Contains(b.suspects, c.ID)
	cur.apart, cur.together = b.reserved.Apart(c, cur.apart[:0]), b.reserved.Together(c, cur.together[:0])
	for i := range c.Holders {
		if at, known := b.indexOf[c.Holders[i].Node]; known {
			if cur.held = append(cur.held, at); c.Stays(&c.Holders[i]) {
				cur.stay = append(cur.stay, at)
			}
		}
	}
}

// holds reports whether the chain has a holder on node i.
func (c *chainContext) holds(i int) bool { return slices.Contains(c.held, i) }

// scoredCopy is the copy for which nodes are compared: a new copy of the current chain, or an existing one, which
// is treated as if it had been taken off its node.
type scoredCopy struct {
	*passScores
	victim    int              // the index of the copy's node, or none for a new copy
	from      placement.NodeID // the id of the copy's node, or ""
	needsNode bool             // the copy is new, or cannot stay on its node
	banned    bool             // return bans keep it from some nodes

	fromNode      *placement.Node // nil for a new copy
	needsAbleNode bool            // targets must be checked with placement.View.Unable

	room       amounts // the free resources that a target must have
	uses       amounts // what the copy really uses, with the colocated copies that would follow it
	demand     demand
	spread     spread
	bar        fitnessBar
	affinities affinities

	here     candidate // the rating of the copy's own node
	best     candidate // the best of the other nodes
	searched bool      // best is valid
}

// copyOn returns the copy of the current chain on victim, or a new one for none.
func (b *passScores) copyOn(victim int) *scoredCopy {
	c := &b.current
	for _, s := range c.copies {
		if s.victim == victim {
			return s
		}
	}
	n := len(c.copies)
	if c.copies = slices.Grow(c.copies, 1)[:n+1]; c.copies[n] == nil {
		c.copies[n] = &scoredCopy{passScores: b}
	}
	c.copies[n].set(victim)
	return c.copies[n]
}

func (s *scoredCopy) set(victim int) {
	c := &s.current
	s.victim, s.from, s.needsNode, s.searched, s.here = victim, "", true, false, candidate{node: none}
	s.fromNode = nil
	if victim != none {
		n := &s.nodes[victim]
		s.fromNode = n.Node
		s.from, s.needsNode = n.ID, n.Draining() || !c.preferences.suits(victim) || s.refuses(n)
	}
	s.banned = !s.needsNode && len(c.ReturnBans) > 0 && c.missing <= 0 // bans bind only the rebalancer
	weight, bytes := s.view.WeightOn(c.Chain, s.from), c.StoredBytes()
	s.needsAbleNode = c.spec.Owned || (c.Content == nil && (bytes > 0 || s.fromNode.HasRunner()))
	if s.room = s.amountsOf(s.room, c.Chain, weight, s.view.SizeOf(c.Chain)); victim == none {
		bytes = s.room[resourceBytes]
	}
	s.uses = s.amountsOf(s.uses, c.Chain, weight, bytes)
	var buffer [placement.DesiredMax + 1]domain
	others := buffer[:0]
	for _, i := range c.stay {
		if i != victim {
			others = append(others, s.nodes[i].domain)
		}
	}
	s.spread.set(&s.domains, c.spec, others)
	s.setAffinities()
	s.demand.set(&s.resourceTable, s.uses, victim != none)
	s.bar = fitnessBar{c.floor, c.gap, s.referenceFitness()}
	if victim != none {
		s.here = s.rateNode(victim)
	}
}

// referenceFitness returns the fitness with which other nodes are compared. Normally that is the fitness of the
// copy's node. If the copy needs another node anyway, it is the floor or, if no node reaches the floor, the best
// fitness minus the gap.
func (s *scoredCopy) referenceFitness() placement.Score {
	if !s.needsNode {
		return millionths(s.fitnessOn(s.victim))
	}
	c, most := &s.current, placement.Score(0)
	for _, i := range s.open {
		if c.holds(i) || !c.preferences.suits(i) {
			continue
		}
		if most = max(most, millionths(s.fitnessOn(i))); most >= c.floor {
			return c.floor
		}
	}
	return most - c.gap
}

func (s *scoredCopy) fitnessOn(i int) float64 { return s.fitnessWith(i, s.healthOn(i)) }

// fitnessWith returns the fitness of node i for the current chain, if it has that health.
func (b *passScores) fitnessWith(i int, health float64) float64 {
	custom, _ := b.customScore(&b.nodes[i])
	return b.fitness(b.current.preferences, i, b.current.holds(i), min(custom, health, b.pushedScore(i).Float()))
}

// refuses reports whether the custom scorer refuses n.
func (s *scoredCopy) refuses(n *node) bool {
	return s.custom.Refuse != nil && s.custom.Refuse(s.current.Chain, n.Node) != ""
}

// allows reports whether the rules let node i get the copy, if it is open and has room.
func (s *scoredCopy) allows(i int) bool {
	c, n := &s.current, &s.nodes[i]
	return !c.holds(i) && c.preferences.suits(i) && !c.BackedOff(n.ID, s.view.Now) && !s.view.Occupied(c.Chain, n.Node) &&
		(!s.needsAbleNode || s.view.Unable(c.Chain, s.fromNode, n.Node) == "") &&
		s.view.Isolated(c.Chain, s.from, n.Node) && !s.refuses(n)
}

// canTakeCopy reports whether node i, which is not the victim, could get the copy once the moves
// under way have ended.
func (s *scoredCopy) canTakeCopy(i int) bool {
	return s.nodes[i].open && s.nodes[i].fits(s.room) && s.allows(i)
}

// Indexes into ranks: the goals with a higher priority than even load, the highest first.
const (
	rankOver = iota // copies have grown beyond a capacity of the node
	rankZone
	rankRack
	rankRoom
	rankFitness
	rankColocate
	rankApart
	rankLoad // even load, which decides by price when all ranks are equal
)

// ranks says by how much a node misses each goal with a higher priority than even load. Lower is better.
type ranks [rankLoad]int32

func worstRanks() ranks { return ranks{math.MaxInt32, math.MaxInt32} }

// firstDifference returns the first rank in which r and o differ, or rankLoad.
func (r *ranks) firstDifference(o *ranks) int {
	for k := range r {
		if r[k] != o[k] {
			return k
		}
	}
	return rankLoad
}

func (r *ranks) compare(o *ranks) int { return slices.Compare(r[:], o[:]) }

// candidate is a node, rated as a place for the copy. Candidates are compared by ranks, and then by price.
type candidate struct {
	node        int
	ranks       ranks
	price       float64 // the price of the resources, plus the surcharge for the two fields below
	fitness     float64
	unpreferred float64 // share of the preferences that the node misses
}

// Surcharges on the price. A fitness above the floor costs as much as the uneven load that would give the same
// score. A node that misses all preferences is priced as if its use were higher by twice the mean, so that
// preferences still win if all chains prefer the same half of the nodes.
const (
	unfitPrice       = 2
	unpreferredPrice = (flat + steep) * placement.PreferenceCharge / band
)

func surcharge(fitness, unpreferred float64) float64 {
	return unfitPrice*(1-fitness) + unpreferredPrice*unpreferred
}

// beats reports whether o is better than other.
func (o *candidate) beats(other *candidate) bool {
	c := o.ranks.compare(&other.ranks)
	return other.node == none || c < 0 || c == 0 && o.price < other.price
}

// bytesOn returns how many bytes the copy adds to node i.
func (s *scoredCopy) bytesOn(i int) int64 {
	if i == s.victim {
		return 0
	}
	return max(s.room[resourceBytes], s.uses[resourceBytes])
}

// rateNode rates node i. It does not check the rules.
func (s *scoredCopy) rateNode(i int) candidate {
	n, sign, more := &s.nodes[i], 1.0, s.bytesOn(i)
	if i == s.victim {
		sign = -1
	}
	o := candidate{
		node: i, ranks: s.spread.ranksOn(n), fitness: s.fitnessOn(i), unpreferred: s.current.preferences.missed(i),
	}
	o.ranks[rankOver], o.ranks[rankRoom], o.ranks[rankFitness] = n.overCapacityRank(s.room), n.fullDiskRank(more),
		s.bar.rank(o.fitness)
	if s.whyTight(n, more) != "" {
		o.ranks[rankRoom] = 1
	}
	o.ranks[rankColocate], o.ranks[rankApart] = s.missedColocations(i), s.conflicts(i)
	o.price = s.price(n, &s.demand, sign) + surcharge(o.fitness, o.unpreferred)
	return o
}

// search returns the best candidate that the filter accepts, other than the copy's own node. If there is no such
// candidate, the result's node is none.
func (s *scoredCopy) search(passes func(*candidate) bool) candidate {
	best, ideal := candidate{node: none, ranks: worstRanks()}, false
	o := new(candidate)
	for _, i := range s.open {
		n := &s.nodes[i]
		zone := s.spread.inZone[n.zone]
		if zone > best.ranks[rankZone] ||
			ideal && zone == best.ranks[rankZone] && s.price(n, &s.demand, 1) >= best.price || !s.canTakeCopy(i) {
			continue
		}
		if *o = s.rateNode(i); o.beats(&best) && passes(o) {
			best, ideal = *o, o.ranks == ranks{rankZone: zone}
		}
	}
	return best
}

// bestTarget returns the best other node that the copy may go to, busy or not.
func (s *scoredCopy) bestTarget() *candidate {
	if !s.searched {
		s.best, s.searched = s.search(func(o *candidate) bool {
			return !s.wouldNotLast(o) &&
				(!s.banned || s.view.Now >= s.view.ReturnsUntil(s.current.Chain, s.from, s.nodes[o.node].ID))
		}), true
	}
	return &s.best
}

// wouldNotLast reports whether a move to the candidate would probably be undone, even if the price is lower.
//
// A move for even load does not last if users' scores forbid filling the target, or if the copy alone would
// overload the target more than its own node is loaded now. Nor does it last if the copy has come back from there
// before, as happens when affinities contradict each other. And a node that rests after giving up copies gets none
// for even load or for an affinity.
func (s *scoredCopy) wouldNotLast(o *candidate) bool {
	if !s.needsNode && s.nodes[o.node].resting && o.ranks.firstDifference(&s.here.ranks) > rankFitness {
		return true
	}
	if s.needsNode || o.ranks != s.here.ranks {
		return false
	}
	if s.isHeldByScores(o.node) {
		return true
	}
	n := &s.nodes[o.node]
	peak := s.peakUseOf(s.uses, n)
	own, _ := s.peakUse(&s.nodes[s.victim])
	if peak > outsizedUse && peak > own {
		return true
	}
	bans := s.view.Config.ReturnBanCooldowns != placement.NoReturnBan
	return bans && slices.ContainsFunc(s.current.ReturnBans, func(b placement.ReturnBan) bool {
		return b.Copy == s.from && b.Node == n.ID && b.Again > 0 && n.OperatorChangedAt <= b.At
	})
}

// baseline returns the candidate that scores 1. If the chain has a copy too many, the question is which
// one goes, so holders are compared with each other.
func (s *scoredCopy) baseline() *candidate {
	switch {
	case s.needsNode:
		return s.bestTarget()
	case s.current.missing < 0:
		best := &s.here
		for _, i := range s.current.stay {
			if o := s.copyOn(i); !o.needsNode && o.here.beats(best) {
				best = &o.here
			}
		}
		return best
	case s.bestTarget().node != none && s.best.beats(&s.here):
		return &s.best
	}
	return &s.here
}

// scoreOn returns the score of node i: 0 if the rules exclude it.
func (s *scoredCopy) scoreOn(i int) float64 {
	if i == s.victim && s.needsNode || i != s.victim && !s.canTakeCopy(i) {
		return 0
	}
	if i == s.victim {
		return s.score(&s.here)
	}
	o := s.rateNode(i)
	return s.score(&o)
}

func (s *scoredCopy) score(o *candidate) float64 { return s.against(o, s.baseline()) }

// against returns a candidate's score relative to the best candidate, which scores 1.
func (s *scoredCopy) against(o, best *candidate) float64 {
	if !best.beats(o) || best.node == none {
		return 1
	}
	if k := o.ranks.firstDifference(&best.ranks); k != rankLoad {
		return loserScore(k, o)
	}
	excess := o.price - best.price
	if o.node == s.victim && o.unpreferred <= best.unpreferred && s.current.missing >= 0 {
		lead := 0.0
		for _, x := range s.demand.needs {
			lead = max(lead, s.lead(&s.nodes[o.node], &s.nodes[best.node], x.index, x.amount))
		}
		excess = min(excess, lead)
	}
	return scoreOf(excess)
}

// loserScore returns the score of a node that loses at rank k.
func loserScore(k int, o *candidate) float64 {
	if k == rankFitness {
		return o.fitness
	}
	return [rankLoad]float64{rankZone: 0.01, rankRack: 0.02, rankRoom: 0.03, rankColocate: 0.04, rankApart: 0.05}[k]
}

// improves reports whether the rebalancer should move the copy to the candidate: no node has better ranks, the move
// would last, and the copy's node is below the floor even when compared with this candidate alone.
func (s *scoredCopy) improves(o *candidate) bool {
	return o.ranks == s.baseline().ranks && !s.wouldNotLast(o) &&
		(s.needsNode || millionths(s.against(&s.here, o)) < s.current.floor)
}
