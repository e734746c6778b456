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
	spec            *placement.Spec // that the next three are of
	preferences     *preferences    // nil = none
	floor, gap      placement.Score
	missing         int
	suspect         bool  // it may take an overload with it
	held            []int // nodes with a holder in any phase
	stay            []int // nodes whose copy stays
	apart, together []scheduler.Peers
	opinions        scoring.Opinions // its pushed rows

	copies []*subject // those asked about; the rest of its capacity is for reuse
}

// setChain selects the chain to score. ok is false if it does not exist.
func (b *bound) setChain(id placement.ChainID) (ok bool) {
	b.refresh()
	if b.current.Chain != nil && b.current.ID == id {
		return true
	}
	c := b.view.Chain(id)
	if c != nil {
		b.choose(c)
	}
	return c != nil
}

// choose selects c.
func (b *bound) choose(c *placement.Chain) {
	cur := &b.current
	if cur.spec != c.Spec {
		cur.spec, cur.preferences = c.Spec, b.preferencesOfSpec(c.Spec)
		cur.floor, cur.gap = b.view.Config.FloorFor(c.Spec), b.view.Config.GapFor(c.Spec)
	}
	cur.Chain, cur.missing, cur.held, cur.stay, cur.copies = c, b.view.Missing(c), cur.held[:0], cur.stay[:0], cur.copies[:0]
	cur.opinions = b.pushed.For(c)
	cur.suspect = slices.Contains(b.suspects, c.ID)
	cur.apart, cur.together = b.r.Apart(c, cur.apart[:0]), b.r.Together(c, cur.together[:0])
	for i := range c.Holders {
		if at, known := b.at[c.Holders[i].Node]; known {
			if cur.held = append(cur.held, at); c.Stays(&c.Holders[i]) {
				cur.stay = append(cur.stay, at)
			}
		}
	}
}

// holds reports whether the chain has a holder on node i.
func (c *chainContext) holds(i int) bool { return slices.Contains(c.held, i) }

// subject is one copy of the current chain, taken off its node, or a new one.
type subject struct {
	*bound
	victim int              // its node, or none
	from   placement.NodeID // the same
	leaves bool             // it cannot stay there, or is new
	banned bool             // return bans keep it from some nodes

	fromNode   *placement.Node // nil for a new copy
	particular bool            // some nodes may be unable to take it

	room   amounts // what a node needs for it
	takes  amounts // what it really takes, with the copies that would follow it
	demand demand
	spread spread
	bar    bar
	wishes wishes

	here     offer // of the victim
	best     offer // of the other nodes
	searched bool  // best is valid
}

// copyOn returns the copy of the current chain on victim, or a new one for none.
func (b *bound) copyOn(victim int) *subject {
	c := &b.current
	for _, s := range c.copies {
		if s.victim == victim {
			return s
		}
	}
	n := len(c.copies)
	if c.copies = slices.Grow(c.copies, 1)[:n+1]; c.copies[n] == nil {
		c.copies[n] = &subject{bound: b}
	}
	c.copies[n].set(victim)
	return c.copies[n]
}

func (s *subject) set(victim int) {
	c := &s.current
	s.victim, s.from, s.leaves, s.searched, s.here = victim, "", true, false, offer{node: none}
	s.fromNode = nil
	if victim != none {
		n := &s.nodes[victim]
		s.fromNode = n.Node
		s.from, s.leaves = n.ID, n.Draining() || !c.preferences.suits(victim) || s.refuses(n)
	}
	s.banned = !s.leaves && len(c.ReturnBans) > 0 && c.missing <= 0 // else it is not balance that asks
	weight, bytes := s.view.WeightOn(c.Chain, s.from), c.StoredBytes()
	s.particular = c.spec.Owned || (c.Content == nil && (bytes > 0 || s.fromNode.HasRunner()))
	if s.room = s.amountsOf(s.room, c.Chain, weight, s.view.SizeOf(c.Chain)); victim == none {
		bytes = s.room[resourceBytes]
	}
	s.takes = s.amountsOf(s.takes, c.Chain, weight, bytes)
	var buffer [placement.DesiredMax + 1]domain
	others := buffer[:0]
	for _, i := range c.stay {
		if i != victim {
			others = append(others, s.nodes[i].domain)
		}
	}
	s.spread.set(&s.domains, c.spec, others)
	s.setWishes()
	s.demand.set(&s.levels, s.takes, victim != none)
	s.bar = bar{c.floor, c.gap, s.standard()}
	if victim != none {
		s.here = s.offer(victim)
	}
}

// standard returns the fitness with which other nodes are compared: that of the victim or, if the
// copy needs another node anyway, one that is the gap below the fittest.
func (s *subject) standard() placement.Score {
	if !s.leaves {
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

func (s *subject) fitnessOn(i int) float64 { return s.fitnessWith(i, s.healthOn(i)) }

// fitnessWith returns the fitness of node i for the current chain, if it has that health.
func (b *bound) fitnessWith(i int, health float64) float64 {
	custom, _ := b.customScore(&b.nodes[i])
	return b.fitness(b.current.preferences, i, b.current.holds(i), min(custom, health, b.pushedScore(i).Float()))
}

// refuses reports whether the custom scorer refuses n.
func (s *subject) refuses(n *node) bool {
	return s.custom.Refuse != nil && s.custom.Refuse(s.current.Chain, n.Node) != ""
}

// allows reports whether the rules let node i get the copy, if it is open and has room.
func (s *subject) allows(i int) bool {
	c, n := &s.current, &s.nodes[i]
	return !c.holds(i) && c.preferences.suits(i) && !c.BackedOff(n.ID, s.view.Now) && !s.view.Occupied(c.Chain, n.Node) &&
		(!s.particular || s.view.Unable(c.Chain, s.fromNode, n.Node) == "") &&
		s.view.Isolated(c.Chain, s.from, n.Node) && !s.refuses(n)
}

// takesCopy reports whether node i, which is not the victim, could get the copy once the moves
// under way have ended.
func (s *subject) takesCopy(i int) bool {
	return s.nodes[i].open && s.nodes[i].fits(s.room) && s.allows(i)
}

// The goals above level, the highest first.
const (
	rankOver = iota // copies have grown beyond a capacity of the node
	rankZone
	rankRack
	rankRoom
	rankFitness
	rankColocate
	rankApart
	rankLevel // none of them
)

// ranks says by how much a node misses each goal above level.
type ranks [rankLevel]int32

func worstRanks() ranks { return ranks{math.MaxInt32, math.MaxInt32} }

// differs returns the first rank in which r and o differ, or rankLevel.
func (r *ranks) differs(o *ranks) int {
	for k := range r {
		if r[k] != o[k] {
			return k
		}
	}
	return rankLevel
}

func (r *ranks) compare(o *ranks) int { return slices.Compare(r[:], o[:]) }

// offer is how well a node suits the copy.
type offer struct {
	node        int
	ranks       ranks
	price       float64 // of the resources, and of the next two
	fitness     float64
	unpreferred float64 // share of the preferences that the node misses
}

// Prices of what is not a resource. Fitness above the floor counts like the same score for level.
// A node that misses all preferences counts as if it had twice the mean use more, so all chains may
// prefer the same half of the nodes.
const (
	unfitPrice       = 2
	unpreferredPrice = (flat + steep) * placement.PreferenceCharge / band
)

func surcharge(fitness, unpreferred float64) float64 {
	return unfitPrice*(1-fitness) + unpreferredPrice*unpreferred
}

// beats reports whether o is better than other.
func (o *offer) beats(other *offer) bool {
	c := o.ranks.compare(&other.ranks)
	return other.node == none || c < 0 || c == 0 && o.price < other.price
}

// bytesOn returns how many bytes the copy adds to node i.
func (s *subject) bytesOn(i int) int64 {
	if i == s.victim {
		return 0
	}
	return max(s.room[resourceBytes], s.takes[resourceBytes])
}

// offer rates node i. It does not check the rules.
func (s *subject) offer(i int) offer {
	n, sign, more := &s.nodes[i], 1.0, s.bytesOn(i)
	if i == s.victim {
		sign = -1
	}
	o := offer{node: i, ranks: s.spread.on(n), fitness: s.fitnessOn(i), unpreferred: s.current.preferences.missed(i)}
	o.ranks[rankOver], o.ranks[rankRoom], o.ranks[rankFitness] = n.over(s.room), n.full(more), s.bar.rank(o.fitness)
	if s.whyTight(n, more) != "" {
		o.ranks[rankRoom] = 1
	}
	o.ranks[rankColocate], o.ranks[rankApart] = s.missedColocations(i), s.conflicts(i)
	o.price = s.price(n, &s.demand, sign) + surcharge(o.fitness, o.unpreferred)
	return o
}

// search returns the best other node that passes. Its node is none if there is none.
func (s *subject) search(passes func(*offer) bool) offer {
	best, ideal := offer{node: none, ranks: worstRanks()}, false
	o := new(offer)
	for _, i := range s.open {
		n := &s.nodes[i]
		zone := s.spread.inZone[n.zone]
		if zone > best.ranks[rankZone] || ideal && zone == best.ranks[rankZone] && s.price(n, &s.demand, 1) >= best.price || !s.takesCopy(i) {
			continue
		}
		if *o = s.offer(i); o.beats(&best) && passes(o) {
			best, ideal = *o, o.ranks == ranks{rankZone: zone}
		}
	}
	return best
}

// target returns the best other node that the copy may go to, busy or not.
func (s *subject) target() *offer {
	if !s.searched {
		s.best, s.searched = s.search(func(o *offer) bool {
			return !s.misleads(o) && (!s.banned || s.view.Now >= s.view.ReturnsUntil(s.current.Chain, s.from, s.nodes[o.node].ID))
		}), true
	}
	return &s.best
}

// misleads reports whether a move for level would not last, although the price is lower: the copy
// alone overloads the node, and more than its own is; or it has come back from there once before,
// as it does if wishes contradict each other. Nor would a move for level to a node that is warm, or one
// for level or a wish to a node that rests.
func (s *subject) misleads(o *offer) bool {
	if !s.leaves && s.nodes[o.node].rests && o.ranks.differs(&s.here.ranks) > rankFitness {
		return true
	}
	if s.leaves || o.ranks != s.here.ranks {
		return false
	}
	if s.warm(o.node) {
		return true
	}
	n := &s.nodes[o.node]
	heat := s.heatOf(s.takes, n)
	own, _ := s.heat(&s.nodes[s.victim])
	if heat > outsized && heat > own {
		return true
	}
	bans := s.view.Config.ReturnBanCooldowns != placement.NoReturnBan
	return bans && slices.ContainsFunc(s.current.ReturnBans, func(b placement.ReturnBan) bool {
		return b.Copy == s.from && b.Node == n.ID && b.Again > 0 && n.OperatorChangedAt <= b.At
	})
}

// baseline returns the offer that scores 1. If the chain has a copy too many, the question is which
// one goes, so holders are compared with each other.
func (s *subject) baseline() *offer {
	switch {
	case s.leaves:
		return s.target()
	case s.current.missing < 0:
		best := &s.here
		for _, i := range s.current.stay {
			if o := s.copyOn(i); !o.leaves && o.here.beats(best) {
				best = &o.here
			}
		}
		return best
	case s.target().node != none && s.best.beats(&s.here):
		return &s.best
	}
	return &s.here
}

// scoreOn returns the score of node i: 0 if the rules exclude it.
func (s *subject) scoreOn(i int) float64 {
	if i == s.victim && s.leaves || i != s.victim && !s.takesCopy(i) {
		return 0
	}
	if i == s.victim {
		return s.score(&s.here)
	}
	o := s.offer(i)
	return s.score(&o)
}

func (s *subject) score(o *offer) float64 { return s.against(o, s.baseline()) }

// against returns the score of o if best scores 1.
func (s *subject) against(o, best *offer) float64 {
	if !best.beats(o) || best.node == none {
		return 1
	}
	if k := o.ranks.differs(&best.ranks); k != rankLevel {
		return loserScore(k, o)
	}
	excess := o.price - best.price
	if o.node == s.victim && o.unpreferred <= best.unpreferred && s.current.missing >= 0 {
		lead := 0.0
		for _, x := range s.demand.needs {
			lead = max(lead, s.lead(&s.nodes[o.node], &s.nodes[best.node], x.k, x.amount))
		}
		excess = min(excess, lead)
	}
	return scoreOf(excess)
}

// loserScore returns the score of a node that loses at rank k.
func loserScore(k int, o *offer) float64 {
	if k == rankFitness {
		return o.fitness
	}
	return [rankLevel]float64{rankZone: 0.01, rankRack: 0.02, rankRoom: 0.03, rankColocate: 0.04, rankApart: 0.05}[k]
}

// improves reports whether balance should take o: no node has a better rank, and the victim would
// be below the floor even if o were the best.
func (s *subject) improves(o *offer) bool {
	return o.ranks == s.baseline().ranks && !s.misleads(o) && (s.leaves || millionths(s.against(&s.here, o)) < s.current.floor)
}
