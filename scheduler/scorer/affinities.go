package scorer

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// affinities holds the colocations and anti-affinities that affect one copy.
//
// Colocated chains could never move if each waited for the others. So the chain with the lowest id moves first, and
// is priced with the resources of the whole group. The other chains are its followers. If only chain A asks to be
// with chain B, then B moves first.
type affinities struct {
	colocations      []colocation
	followers        []*placement.Chain
	tooManyFollowers bool // the followers cannot all move, so the copy should stay

	antiAffinities     []scheduler.Peers  // the anti-affinities of the chain and its followers
	antiAffinityChains []*placement.Chain // the chain to which each entry of antiAffinities belongs
	toleratedConflicts int32              // number of anti-affinity conflicts that are no reason to move
}

// colocation is a group of chains with which the current chain wants to share a node.
type colocation struct {
	*scheduler.Peers
	leadingChain *placement.Chain // the member to follow, if the chain is itself in the group; may be nil
}

// followersMax is the largest number of colocated chains that follow one move of the rebalancer.
const followersMax = 32

func (s *scoredCopy) setAffinities() {
	c := &s.currentChain
	w := &s.affinities
	*w = affinities{
		colocations:        w.colocations[:0],
		followers:          w.followers[:0],
		antiAffinities:     w.antiAffinities[:0],
		antiAffinityChains: w.antiAffinityChains[:0],
	}
	for k := range c.colocations {
		p := &c.colocations[k]
		first := s.firstOtherMember(p)
		leads := first != nil && c.ID < first.ID && s.colocatesWithCurrent(first) && s.victim != noIndex &&
			s.mayFollow(first, s.victim)
		if all, _ := s.countPeerCopies(p, noIndex); p.Namer && all > 0 && !leads {
			x := colocation{Peers: p}
			if p.Member && first != nil && first.ID < c.ID {
				x.leadingChain = first
			}
			w.colocations = append(w.colocations, x)
		}
		if members, namers := s.countPeerCopies(p, s.victim); p.Member && namers > 0 && (members == 0 || leads) {
			// Colocated chains follow only their leader, or the group's last member on the node.
			s.addFollowers(p)
		}
	}
	w.addAntiAffinities(s.reservations, c.Chain)
	for k := 0; k < len(w.followers); k++ { //nolint:intrange // the loop appends the followers' followers
		w.addAntiAffinities(s.reservations, w.followers[k])
		for _, p := range s.reservations.Together(w.followers[k], nil) {
			if p.Member {
				s.addFollowers(&p)
			}
		}
	}
	if s.victim != noIndex && len(c.spec.AntiAffinity) == 0 {
		w.toleratedConflicts = s.countConflicts(s.victim) // the chains that have the anti-affinity must move, not this one
	}
}

// addAntiAffinities adds the anti-affinities that concern c.
func (w *affinities) addAntiAffinities(r *scheduler.Reservations, c *placement.Chain) {
	before := len(w.antiAffinities)
	for w.antiAffinities = r.Apart(c, w.antiAffinities); before < len(w.antiAffinities); before++ {
		w.antiAffinityChains = append(w.antiAffinityChains, c)
	}
}

// firstOtherMember returns the member with the lowest id besides the current chain, or nil.
func (s *scoredCopy) firstOtherMember(p *scheduler.Peers) *placement.Chain {
	for id := range p.Members() {
		if id != s.currentChain.ID {
			return s.view.Chain(id)
		}
	}
	return nil
}

// colocatesWithCurrent reports whether c wants to be with the current chain.
func (s *scoredCopy) colocatesWithCurrent(c *placement.Chain) bool {
	return slices.ContainsFunc(c.Spec.Colocate, func(expr string) bool {
		return placement.PeerMatches(expr, s.currentChain.Chain)
	})
}

// addFollowers adds, as followers, the chains on the copy's node that ask to be colocated with the given group.
func (s *scoredCopy) addFollowers(p *scheduler.Peers) {
	c := &s.currentChain
	w := &s.affinities
	looks := 0
	for id := range p.Namers() {
		if looks++; max(looks, len(w.followers)) > followersMax {
			w.tooManyFollowers = true
			return
		}
		f := s.view.Chain(id)
		if id != c.ID && s.reservations.Holds(f, s.from) && !slices.Contains(w.followers, f) {
			w.followers = append(w.followers, f)
			s.addCopy(s.resourcesUsed, f, s.view.WeightOn(f, s.from), f.StoredBytes())
		}
	}
}

// mayFollow reports whether a colocated chain is on node i, or the rebalancer could move it there.
func (s *scoredCopy) mayFollow(f *placement.Chain, i int) bool {
	n := &s.nodes[i]
	if s.reservations.Holds(f, n.ID) {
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
	if s.nodeIndex(from) == noIndex || from != s.from && !anyCopy {
		return false
	}
	var others []domain
	for k := range f.Holders {
		if h := &f.Holders[k]; h.Node != from && f.Stays(h) && s.nodeIndex(h.Node) != noIndex {
			others = append(others, s.nodes[s.nodeIndex(h.Node)].domain)
		}
	}
	var x spread
	x.compute(&s.domains, f.Spec, others)
	there, here := x.ranksOn(n), x.ranksOn(&s.nodes[s.nodeIndex(from)])
	return there.compare(&here) <= 0
}

// countPeerCopies is [scheduler.Peers.On] without the current chain's own copies. If i is noIndex, it counts on all
// nodes.
func (s *scoredCopy) countPeerCopies(p *scheduler.Peers, i int) (members, namers int) {
	c := &s.currentChain
	own := 0
	id := placement.NodeID("")
	if i != noIndex {
		id = s.nodes[i].ID
	}
	for _, at := range c.holderNodes {
		if (i == noIndex || at == i) && s.reservations.Holds(c.Chain, s.nodes[at].ID) {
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
	w := &s.affinities
	n := &s.nodes[i]
	for _, x := range w.colocations {
		if members, _ := s.countPeerCopies(x.Peers, i); members == 0 {
			missed += 2
		} else if x.leadingChain != nil && !s.reservations.Holds(x.leadingChain, n.ID) {
			missed++
		}
	}
	if i != s.victim && (w.tooManyFollowers || len(w.followers) > 0) {
		if w.tooManyFollowers || !n.hasRoomFor(s.resourcesUsed) ||
			slices.ContainsFunc(w.followers, func(f *placement.Chain) bool { return !s.mayFollow(f, i) }) {
			missed += 2
		}
	}
	return missed
}

// countConflicts returns the number of anti-affinity conflicts that the copy and its followers would have on node
// i. It counts both the copies that they avoid and the copies that avoid them. Conflicts among the copy and its
// followers are ignored.
func (s *scoredCopy) countConflicts(i int) int32 {
	w := &s.affinities
	count := 0
	for k := range w.antiAffinities {
		p := &w.antiAffinities[k]
		members, namers := p.On(s.nodes[i].ID)
		for j := range w.antiAffinities {
			if o := &w.antiAffinities[j]; o.Label == p.Label &&
				(w.antiAffinityChains[j] != s.currentChain.Chain || s.currentChain.hasCopyOn(i)) &&
				s.reservations.Holds(w.antiAffinityChains[j], s.nodes[i].ID) {
				members -= boolToInt(o.Member)
				namers -= boolToInt(o.Namer)
			}
		}
		count += members*boolToInt(p.Namer) + namers*boolToInt(p.Member)
	}
	return max(int32(count), s.affinities.toleratedConflicts) //nolint:gosec // copies on one node
}
