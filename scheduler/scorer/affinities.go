package scorer

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// affinities has what the colocations and anti-affinities of all chains mean for one copy.
//
// Chains that want to be with each other could never move if each waited for the other. So the
// one with the lowest id leads, and is priced with what all of them take; the others follow.
// A chain that others merely want to be with leads in the same way.
type affinities struct {
	follows          []colocation
	followers        []*placement.Chain
	tooManyFollowers bool // the followers cannot all move, so the copy should stay

	apart       []scheduler.Peers  // the anti-affinities of the chain and its followers
	apartChains []*placement.Chain // apartChains[i] is the chain to which apart[i] belongs
	tolerated   int32              // conflicts that are no reason to move
}

// colocation is a group of chains with which the current chain wants to share a node.
type colocation struct {
	*scheduler.Peers
	leader *placement.Chain // the member to follow, if the chain is itself in the group; may be nil
}

// followersMax is the largest number of colocated chains that follow one move of the rebalancer.
const followersMax = 32

func (s *scoredCopy) setAffinities() {
	c, w := &s.current, &s.affinities
	*w = affinities{follows: w.follows[:0], followers: w.followers[:0], apart: w.apart[:0], apartChains: w.apartChains[:0]}
	for k := range c.together {
		p := &c.together[k]
		first := s.firstOther(p)
		leads := first != nil && c.ID < first.ID && s.wantsCurrent(first) && s.victim != none && s.mayFollow(first, s.victim)
		if all, _ := s.countOthers(p, none); p.Namer && all > 0 && !leads {
			x := colocation{Peers: p}
			if p.Member && first != nil && first.ID < c.ID {
				x.leader = first
			}
			w.follows = append(w.follows, x)
		}
		if members, namers := s.countOthers(p, s.victim); p.Member && namers > 0 && (members == 0 || leads) {
			// Colocated chains follow only their leader, or the group's last member on the node.
			s.addFollowers(p)
		}
	}
	w.addAntiAffinities(s.reserved, c.Chain)
	for k := 0; k < len(w.followers); k++ { //nolint:intrange // it grows: they may have followers of their own
		w.addAntiAffinities(s.reserved, w.followers[k])
		for _, p := range s.reserved.Together(w.followers[k], nil) {
			if p.Member {
				s.addFollowers(&p)
			}
		}
	}
	if s.victim != none && len(c.spec.AntiAffinity) == 0 {
		w.tolerated = s.conflicts(s.victim) // the chains that have the anti-affinity must move, not this one
	}
}

// addAntiAffinities adds the anti-affinities that concern c.
func (w *affinities) addAntiAffinities(r *scheduler.Reservations, c *placement.Chain) {
	before := len(w.apart)
	for w.apart = r.Apart(c, w.apart); before < len(w.apart); before++ {
		w.apartChains = append(w.apartChains, c)
	}
}

// firstOther returns the member with the lowest id besides the current chain, or nil.
func (s *scoredCopy) firstOther(p *scheduler.Peers) *placement.Chain {
	for id := range p.Members() {
		if id != s.current.ID {
			return s.view.Chain(id)
		}
	}
	return nil
}

// wantsCurrent reports whether c wants to be with the current chain.
func (s *scoredCopy) wantsCurrent(c *placement.Chain) bool {
	return slices.ContainsFunc(c.Spec.Colocate, func(expr string) bool { return placement.PeerMatches(expr, s.current.Chain) })
}

// addFollowers adds the chains on the victim that want to be with a group.
func (s *scoredCopy) addFollowers(p *scheduler.Peers) {
	c, w := &s.current, &s.affinities
	looks := 0
	for id := range p.Namers() {
		if looks++; max(looks, len(w.followers)) > followersMax {
			w.tooManyFollowers = true
			return
		}
		f := s.view.Chain(id)
		if id != c.ID && s.reserved.Holds(f, s.from) && !slices.Contains(w.followers, f) {
			w.followers = append(w.followers, f)
			s.addCopy(s.uses, f, s.view.WeightOn(f, s.from), f.StoredBytes())
		}
	}
}

// mayFollow reports whether a colocated chain is on node i, or the rebalancer could move it there.
func (s *scoredCopy) mayFollow(f *placement.Chain, i int) bool {
	n := &s.nodes[i]
	if s.reserved.Holds(f, n.ID) {
		return true
	}
	if f.Spec.Policy == placement.PolicyPinned || s.view.Now < f.PinnedUntil || countMissed(n.Node, f.Spec.Require) > 0 ||
		!n.Suits(f.Spec) {
		return false
	}
	return f.Spec.Desired == 1 || slices.ContainsFunc(f.Holders, func(h placement.Holder) bool { return s.keepsSpread(f, h.Node, n, i == s.victim) })
}

// keepsSpread reports whether moving a follower's copy to n keeps that chain at least as well spread over zones and
// racks. Unless anyCopy is true, only the follower's copy on the victim's node qualifies.
func (s *scoredCopy) keepsSpread(f *placement.Chain, from placement.NodeID, n *node, anyCopy bool) bool {
	if s.index(from) == none || from != s.from && !anyCopy {
		return false
	}
	var others []domain
	for k := range f.Holders {
		if h := &f.Holders[k]; h.Node != from && f.Stays(h) && s.index(h.Node) != none {
			others = append(others, s.nodes[s.index(h.Node)].domain)
		}
	}
	var x spread
	x.set(&s.domains, f.Spec, others)
	there, here := x.ranksOn(n), x.ranksOn(&s.nodes[s.index(from)])
	return there.compare(&here) <= 0
}

// countOthers is [scheduler.Peers.On] without the current chain's own copies. If i is none, it counts on all nodes.
func (s *scoredCopy) countOthers(p *scheduler.Peers, i int) (members, namers int) {
	c, own, id := &s.current, 0, placement.NodeID("")
	if i != none {
		id = s.nodes[i].ID
	}
	for _, at := range c.held {
		if (i == none || at == i) && s.reserved.Holds(c.Chain, s.nodes[at].ID) {
			own++
		}
	}
	members, namers = p.On(id)
	return max(members-own*boolToInt(p.Member), 0), max(namers-own*boolToInt(p.Namer), 0)
}

func boolToInt(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// missedColocations returns the colocation rank of node i, a sum of penalties: 2 for each wanted group without a
// copy there, 1 for each group whose leader is missing, and 2 if the chain's followers could not come along.
func (s *scoredCopy) missedColocations(i int) (missed int32) {
	w, n := &s.affinities, &s.nodes[i]
	for _, x := range w.follows {
		if members, _ := s.countOthers(x.Peers, i); members == 0 {
			missed += 2
		} else if x.leader != nil && !s.reserved.Holds(x.leader, n.ID) {
			missed++
		}
	}
	if i != s.victim && (w.tooManyFollowers || len(w.followers) > 0) {
		if w.tooManyFollowers || !n.fits(s.uses) ||
			slices.ContainsFunc(w.followers, func(f *placement.Chain) bool { return !s.mayFollow(f, i) }) {
			missed += 2
		}
	}
	return missed
}

// conflicts returns how many copies on node i the chain wants to keep away from, plus those that
// want to keep away from it. Its followers count with it, but not against each other.
func (s *scoredCopy) conflicts(i int) int32 {
	w, count := &s.affinities, 0
	for k := range w.apart {
		p := &w.apart[k]
		members, namers := p.On(s.nodes[i].ID)
		for j := range w.apart {
			if o := &w.apart[j]; o.Label == p.Label && (w.apartChains[j] != s.current.Chain || s.current.holds(i)) &&
				s.reserved.Holds(w.apartChains[j], s.nodes[i].ID) {
				members, namers = members-boolToInt(o.Member), namers-boolToInt(o.Namer)
			}
		}
		count += members*boolToInt(p.Namer) + namers*boolToInt(p.Member)
	}
	return max(int32(count), s.affinities.tolerated) //nolint:gosec // copies on one node
}
