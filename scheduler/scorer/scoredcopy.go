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
	spec                        *placement.Spec // the spec from which preferences, floor and gap were computed
	preferences                 *preferences    // nil = none
	floor, gap                  placement.Score
	missingCopies               int
	isOverloadSuspect           bool  // the chain may overload whichever node holds it
	holderNodes                 []int // nodes with a holder in any phase
	stayingNodes                []int // nodes whose copy stays
	antiAffinities, colocations []scheduler.Peers
	pushedScores                scoring.Opinions // the pushed scores that apply to the chain

	copies []*scoredCopy // the copies scored so far; the slice's spare capacity is reused
}

// selectChain selects the chain to score. ok is false if it does not exist.
func (b *passScores) selectChain(id placement.ChainID) (ok bool) {
	b.syncReservations()
	if b.currentChain.Chain != nil && b.currentChain.ID == id {
		return true
	}
	c := b.view.Chain(id)
	if c != nil {
		b.setCurrentChain(c)
	}
	return c != nil
}

// setCurrentChain makes c the chain that is being scored.
func (b *passScores) setCurrentChain(c *placement.Chain) {
	cur := &b.currentChain
	if cur.spec != c.Spec {
		cur.spec, cur.preferences = c.Spec, b.preferencesOfSpec(c.Spec)
		cur.floor, cur.gap = b.view.Config.FloorFor(c.Spec), b.view.Config.GapFor(c.Spec)
	}
	cur.Chain = c
	cur.missingCopies = b.view.Missing(c)
	cur.holderNodes = cur.holderNodes[:0]
	cur.stayingNodes = cur.stayingNodes[:0]
	cur.copies = cur.copies[:0]
	cur.pushedScores = b.pushedScores.For(c)
	cur.isOverloadSuspect = slices.Contains(b.overloadSuspects, c.ID)
	cur.antiAffinities = b.reservations.Apart(c, cur.antiAffinities[:0])
	cur.colocations = b.reservations.Together(c, cur.colocations[:0])
	for i := range c.Holders {
		if at, known := b.indexOf[c.Holders[i].Node]; known {
			cur.holderNodes = append(cur.holderNodes, at)
			if c.Stays(&c.Holders[i]) {
				cur.stayingNodes = append(cur.stayingNodes, at)
			}
		}
	}
}

// hasCopyOn reports whether the chain has a holder on node i.
func (c *chainContext) hasCopyOn(i int) bool { return slices.Contains(c.holderNodes, i) }

// scoredCopy is the copy for which nodes are compared: a new copy of the current chain, or an existing one, which
// is treated as if it had been taken off its node.
type scoredCopy struct {
	*passScores
	victim        int              // the index of the copy's node, or noIndex for a new copy
	from          placement.NodeID // the id of the copy's node, or ""
	needsNewNode  bool             // the copy is new, or cannot stay on its node
	hasReturnBans bool             // return bans may exclude some targets

	fromNode         *placement.Node // nil for a new copy
	mustCheckAbility bool            // targets must be checked with placement.View.Unable

	roomNeeded        resourceAmounts // the free resources that a target must have
	resourcesUsed     resourceAmounts // what the copy uses, plus the colocated copies that would follow it
	demand            demand
	spread            spread
	fitnessThresholds fitnessThresholds
	affinities        affinities

	ownRating       candidate // the rating of the copy's own node
	bestOther       candidate // the best of the other nodes
	bestOtherCached bool      // bestOther has been computed
}

// copyOn returns the current chain's copy on the node with the given index. For noIndex, it returns a new copy.
func (b *passScores) copyOn(victim int) *scoredCopy {
	c := &b.currentChain
	for _, s := range c.copies {
		if s.victim == victim {
			return s
		}
	}
	n := len(c.copies)
	if c.copies = slices.Grow(c.copies, 1)[:n+1]; c.copies[n] == nil {
		c.copies[n] = &scoredCopy{passScores: b}
	}
	c.copies[n].resetFor(victim)
	return c.copies[n]
}

func (s *scoredCopy) resetFor(victim int) {
	c := &s.currentChain
	s.victim = victim
	s.from = ""
	s.needsNewNode = true
	s.bestOtherCached = false
	s.ownRating = candidate{node: noIndex}
	s.fromNode = nil
	if victim != noIndex {
		n := &s.nodes[victim]
		s.fromNode = n.Node
		s.from = n.ID
		s.needsNewNode = n.Draining() || !c.preferences.suits(victim) || s.customRefuses(n)
	}
	s.hasReturnBans = !s.needsNewNode && len(c.ReturnBans) > 0 && c.missingCopies <= 0 // bans apply only to balancing
	weight, bytes := s.view.WeightOn(c.Chain, s.from), c.StoredBytes()
	s.mustCheckAbility = c.spec.Owned || (c.Content == nil && (bytes > 0 || s.fromNode.HasRunner()))
	s.roomNeeded = s.amountsOf(s.roomNeeded, c.Chain, weight, s.view.SizeOf(c.Chain))
	if victim == noIndex {
		bytes = s.roomNeeded[resourceBytes]
	}
	s.resourcesUsed = s.amountsOf(s.resourcesUsed, c.Chain, weight, bytes)
	var buffer [placement.DesiredMax + 1]domain
	others := buffer[:0]
	for _, i := range c.stayingNodes {
		if i != victim {
			others = append(others, s.nodes[i].domain)
		}
	}
	s.spread.compute(&s.domains, c.spec, others)
	s.setAffinities()
	s.demand.compute(&s.resourceTable, s.resourcesUsed, victim != noIndex)
	s.fitnessThresholds = fitnessThresholds{c.floor, c.gap, s.referenceFitness()}
	if victim != noIndex {
		s.ownRating = s.rateNode(victim)
	}
}

// referenceFitness returns the fitness with which other nodes are compared. Normally that is the fitness of the
// copy's node. A copy that needs a new node uses the floor instead. If no node reaches the floor, such a copy uses
// the best fitness minus the gap.
func (s *scoredCopy) referenceFitness() placement.Score {
	if !s.needsNewNode {
		return toScore(s.fitnessOn(s.victim))
	}
	c := &s.currentChain
	most := placement.Score(0)
	for _, i := range s.openNodes {
		if c.hasCopyOn(i) || !c.preferences.suits(i) {
			continue
		}
		most = max(most, toScore(s.fitnessOn(i)))
		if most >= c.floor {
			return c.floor
		}
	}
	return most - c.gap
}

func (s *scoredCopy) fitnessOn(i int) float64 { return s.fitnessWithHealth(i, s.healthOn(i)) }

// fitnessWithHealth returns the fitness of node i for the current chain, assuming the given health.
func (b *passScores) fitnessWithHealth(i int, health float64) float64 {
	custom, _ := b.customScore(&b.nodes[i])
	return b.fitness(b.currentChain.preferences, i, b.currentChain.hasCopyOn(i),
		min(custom, health, b.pushedScore(i).Float()))
}

// customRefuses reports whether the custom scorer refuses n.
func (s *scoredCopy) customRefuses(n *node) bool {
	return s.custom.Refuse != nil && s.custom.Refuse(s.currentChain.Chain, n.Node) != ""
}

// rulesAllow reports whether the placement rules let node i get the copy. The caller must check that the node
// accepts copies and has room.
func (s *scoredCopy) rulesAllow(i int) bool {
	c := &s.currentChain
	n := &s.nodes[i]
	return !c.hasCopyOn(i) && c.preferences.suits(i) && !c.BackedOff(n.ID, s.view.Now) &&
		!s.view.Occupied(c.Chain, n.Node) &&
		(!s.mustCheckAbility || s.view.Unable(c.Chain, s.fromNode, n.Node) == "") &&
		s.view.Isolated(c.Chain, s.from, n.Node) && !s.customRefuses(n)
}

// canTakeCopy reports whether node i, which is not the victim, could get the copy once the moves
// under way have ended.
func (s *scoredCopy) canTakeCopy(i int) bool {
	return s.nodes[i].acceptsCopies && s.nodes[i].hasRoomFor(s.roomNeeded) && s.rulesAllow(i)
}

// Indexes into ranks: the goals with a higher priority than even load, the highest first.
const (
	rankOverCapacity = iota // copies have grown beyond a capacity of the node
	rankZone
	rankRack
	rankFullDisk
	rankFitness
	rankColocate
	rankAntiAffinity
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
	node              int
	ranks             ranks
	price             float64 // the price of the resources, plus the surcharge for the two fields below
	fitness           float64
	missedPreferences float64 // share of the preferences that the node misses
}

// Surcharges on the price. unfitPrice is chosen so that a fitness of 0.8 costs as much as the uneven load that
// scores 0.8. A node that misses all preferences is priced as if its use were higher by twice the mean. So
// preferences win even if all chains prefer the same half of the nodes.
const (
	unfitPrice       = 2
	unpreferredPrice = (flatCurvature + steepCurvature) * placement.PreferenceCharge / deviationBand
)

func surcharge(fitness, unpreferred float64) float64 {
	return unfitPrice*(1-fitness) + unpreferredPrice*unpreferred
}

// beats reports whether o is better than other.
func (o *candidate) beats(other *candidate) bool {
	c := o.ranks.compare(&other.ranks)
	return other.node == noIndex || c < 0 || c == 0 && o.price < other.price
}

// bytesAddedTo returns how many bytes the copy adds to node i.
func (s *scoredCopy) bytesAddedTo(i int) int64 {
	if i == s.victim {
		return 0
	}
	return max(s.roomNeeded[resourceBytes], s.resourcesUsed[resourceBytes])
}

// rateNode computes the copy's ranks and price on node i. It does not check whether the node may take the copy.
func (s *scoredCopy) rateNode(i int) candidate {
	n := &s.nodes[i]
	sign := 1.0
	more := s.bytesAddedTo(i)
	if i == s.victim {
		sign = -1
	}
	o := candidate{
		node: i, ranks: s.spread.ranksOn(n), fitness: s.fitnessOn(i),
		missedPreferences: s.currentChain.preferences.missedShare(i),
	}
	o.ranks[rankOverCapacity] = n.overCapacityRank(s.roomNeeded)
	o.ranks[rankFullDisk] = n.fullDiskRank(more)
	o.ranks[rankFitness] = s.fitnessThresholds.rank(o.fitness)
	if s.whyVolumeTooFull(n, more) != "" {
		o.ranks[rankFullDisk] = 2 // worse than a full source, so that load cannot break a tie
	}
	o.ranks[rankColocate] = s.missedColocations(i)
	o.ranks[rankAntiAffinity] = s.countConflicts(i)
	o.price = s.price(n, &s.demand, sign) + surcharge(o.fitness, o.missedPreferences)
	return o
}

// findBestCandidate returns the best candidate that the filter accepts, other than the copy's own node. If there is
// no such candidate, the result's node is noIndex.
func (s *scoredCopy) findBestCandidate(passes func(*candidate) bool) candidate {
	best := candidate{node: noIndex, ranks: worstRanks()}
	ideal := false
	o := new(candidate)
	for _, i := range s.openNodes {
		n := &s.nodes[i]
		zone := s.spread.excessInZone[n.zone]
		if zone > best.ranks[rankZone] ||
			ideal && zone == best.ranks[rankZone] && s.price(n, &s.demand, 1) >= best.price || !s.canTakeCopy(i) {
			continue
		}
		*o = s.rateNode(i)
		if o.beats(&best) && passes(o) {
			best, ideal = *o, o.ranks == ranks{rankZone: zone}
		}
	}
	return best
}

// bestTarget returns the best other node that the copy may go to, busy or not.
func (s *scoredCopy) bestTarget() *candidate {
	if !s.bestOtherCached {
		s.bestOther = s.findBestCandidate(func(o *candidate) bool {
			return !s.wouldBeUndone(o) &&
				(!s.hasReturnBans || s.view.Now >= s.view.ReturnsUntil(s.currentChain.Chain, s.from, s.nodes[o.node].ID))
		})
		s.bestOtherCached = true
	}
	return &s.bestOther
}

// wouldBeUndone reports whether a move to the candidate would probably be undone, even if the price is lower.
//
// A move for even load is rejected in three cases. Users' scores forbid filling the target. Or the copy alone would
// overload the target, beyond the current load of the copy's node. Or the copy has come back from the target
// before, as happens when affinities contradict each other.
//
// In addition, a node that has recently given up copies gets no copy for even load or for an affinity.
func (s *scoredCopy) wouldBeUndone(o *candidate) bool {
	if !s.needsNewNode && s.nodes[o.node].refillPaused && o.ranks.firstDifference(&s.ownRating.ranks) > rankFitness {
		return true
	}
	if s.needsNewNode || o.ranks != s.ownRating.ranks {
		return false
	}
	if s.isHeldByScores(o.node) {
		return true
	}
	n := &s.nodes[o.node]
	peak := s.peakUseOf(s.resourcesUsed, n)
	own, _ := s.peakUse(&s.nodes[s.victim])
	if peak > overloadPeakUse && peak > own {
		return true
	}
	bans := s.view.Config.ReturnBanCooldowns != placement.NoReturnBan
	return bans && slices.ContainsFunc(s.currentChain.ReturnBans, func(b placement.ReturnBan) bool {
		return b.Copy == s.from && b.Node == n.ID && b.Again > 0 && n.OperatorChangedAt <= b.At
	})
}

// bestCandidate returns the candidate that scores 1. If the chain has a copy too many, the question is which
// one goes, so holders are compared with each other.
func (s *scoredCopy) bestCandidate() *candidate {
	switch {
	case s.needsNewNode:
		return s.bestTarget()
	case s.currentChain.missingCopies < 0:
		best := &s.ownRating
		for _, i := range s.currentChain.stayingNodes {
			if o := s.copyOn(i); !o.needsNewNode && o.ownRating.beats(best) {
				best = &o.ownRating
			}
		}
		return best
	case s.bestTarget().node != noIndex && s.bestOther.beats(&s.ownRating):
		return &s.bestOther
	}
	return &s.ownRating
}

// scoreOn returns the score of node i: 0 if the rules exclude it.
func (s *scoredCopy) scoreOn(i int) float64 {
	if i == s.victim && s.needsNewNode || i != s.victim && !s.canTakeCopy(i) {
		return 0
	}
	if i == s.victim {
		return s.score(&s.ownRating)
	}
	o := s.rateNode(i)
	return s.score(&o)
}

func (s *scoredCopy) score(o *candidate) float64 { return s.scoreAgainst(o, s.bestCandidate()) }

// scoreAgainst returns a candidate's score relative to the best candidate, which scores 1.
func (s *scoredCopy) scoreAgainst(o, best *candidate) float64 {
	if !best.beats(o) || best.node == noIndex {
		return 1
	}
	if k := o.ranks.firstDifference(&best.ranks); k != rankLoad {
		return missedGoalScore(k, o)
	}
	excess := o.price - best.price
	if o.node == s.victim && o.missedPreferences <= best.missedPreferences && s.currentChain.missingCopies >= 0 {
		lead := 0.0
		for _, x := range s.demand.byResource {
			lead = max(lead, s.useMargin(&s.nodes[o.node], &s.nodes[best.node], x.resourceIndex, x.amount))
		}
		excess = min(excess, lead)
	}
	return scoreForPriceExcess(excess)
}

// missedGoalScore returns the score of a node that is worse than the best node on goal k.
func missedGoalScore(k int, o *candidate) float64 {
	if k == rankFitness {
		return o.fitness
	}
	return [rankLoad]float64{
		rankZone: 0.01, rankRack: 0.02, rankFullDisk: 0.03, rankColocate: 0.04, rankAntiAffinity: 0.05,
	}[k]
}

// isWorthMovingTo reports whether the rebalancer should move the copy to the candidate: no node has better ranks,
// the move would last, and the copy's node is below the floor even when compared with this candidate alone.
func (s *scoredCopy) isWorthMovingTo(o *candidate) bool {
	return o.ranks == s.bestCandidate().ranks && !s.wouldBeUndone(o) &&
		(s.needsNewNode || toScore(s.scoreAgainst(&s.ownRating, o)) < s.currentChain.floor)
}
