package scorer

import (
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// wishes has what the colocations and anti-affinities of all chains mean for one copy.
//
// Chains that want to be with each other could never move if each waited for the other. So the
// one with the lowest id leads, and is priced with what all of them take; the others follow.
// A chain that others merely want to be with leads in the same way.
type wishes struct {
	follows   []colocation
	followers []*placement.Chain
	tied      bool // it has too many followers to move them

	apart     []scheduler.Peers  // of the chain and its followers
	of        []*placement.Chain // whose each of them is
	tolerated int32              // conflicts that are no reason to move
}

// colocation is a wish to be with a group.
type colocation struct {
	*scheduler.Peers
	leader *placement.Chain // of a group that wants to be with itself; else nil
}

// followersMax is the most chains that follow a move of balance.
const followersMax = 32

func (s *subject) setWishes() {
	c, w := &s.current, &s.wishes
	*w = wishes{follows: w.follows[:0], followers: w.followers[:0], apart: w.apart[:0], of: w.of[:0]}
	for k := range c.together {
		p := &c.together[k]
		first := s.firstOther(p)
		leads := first != nil && c.ID < first.ID && s.wants(first) && s.victim != none && s.mayFollow(first, s.victim)
		if all, _ := s.others(p, none); p.Namer && all > 0 && !leads {
			x := colocation{Peers: p}
			if p.Member && first != nil && first.ID < c.ID {
				x.leader = first
			}
			w.follows = append(w.follows, x)
		}
		if members, namers := s.others(p, s.victim); p.Member && namers > 0 && (members == 0 || leads) { // else they have another member
			s.addFollowers(p)
		}
	}
	w.avoid(s.r, c.Chain)
	for k := 0; k < len(w.followers); k++ { //nolint:intrange // it grows: they may have followers of their own
		w.avoid(s.r, w.followers[k])
		for _, p := range s.r.Together(w.followers[k], nil) {
			if p.Member {
				s.addFollowers(&p)
			}
		}
	}
	if s.victim != none && len(c.spec.AntiAffinity) == 0 {
		w.tolerated = s.conflicts(s.victim) // it is for the others to leave
	}
}

// avoid adds the anti-affinities that concern c.
func (w *wishes) avoid(r *scheduler.Reservations, c *placement.Chain) {
	before := len(w.apart)
	for w.apart = r.Apart(c, w.apart); before < len(w.apart); before++ {
		w.of = append(w.of, c)
	}
}

// firstOther returns the member with the lowest id besides the current chain, or nil.
func (s *subject) firstOther(p *scheduler.Peers) *placement.Chain {
	for id := range p.Members() {
		if id != s.current.ID {
			return s.view.Chain(id)
		}
	}
	return nil
}

// wants reports whether c wants to be with the current chain.
func (s *subject) wants(c *placement.Chain) bool {
	return slices.ContainsFunc(c.Spec.Colocate, func(expr string) bool { return placement.PeerMatches(expr, s.current.Chain) })
}

// addFollowers adds the chains on the victim that want to be with a group.
func (s *subject) addFollowers(p *scheduler.Peers) {
	c, w := &s.current, &s.wishes
	looks := 0
	for id := range p.Namers() {
		if looks++; max(looks, len(w.followers)) > followersMax {
			w.tied = true
			return
		}
		f := s.view.Chain(id)
		if id != c.ID && s.r.Holds(f, s.from) && !slices.Contains(w.followers, f) {
			w.followers = append(w.followers, f)
			s.addCopy(s.takes, f, s.view.WeightOn(f, s.from), f.StoredBytes())
		}
	}
}

// mayFollow reports whether f is on node i, or balance could bring it there.
func (s *subject) mayFollow(f *placement.Chain, i int) bool {
	n := &s.nodes[i]
	if s.r.Holds(f, n.ID) {
		return true
	}
	if f.Spec.Policy == placement.PolicyPinned || s.view.Now < f.PinnedUntil || missed(n.Node, f.Spec.Require) > 0 ||
		!n.Suits(f.Spec) {
		return false
	}
	return f.Spec.Desired == 1 || slices.ContainsFunc(f.Holders, func(h placement.Holder) bool { return s.keepsSpread(f, h.Node, n, i == s.victim) })
}

// keepsSpread reports whether the copy of f on from would share no more zones or racks on n. Unless
// anyCopy is true, from must be the victim.
func (s *subject) keepsSpread(f *placement.Chain, from placement.NodeID, n *node, anyCopy bool) bool {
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
	there, here := x.on(n), x.on(&s.nodes[s.index(from)])
	return there.compare(&here) <= 0
}

// others returns how many copies of other members and namers node i has, or all nodes for none.
func (s *subject) others(p *scheduler.Peers, i int) (members, namers int) {
	c, own, id := &s.current, 0, placement.NodeID("")
	if i != none {
		id = s.nodes[i].ID
	}
	for _, at := range c.held {
		if (i == none || at == i) && s.r.Holds(c.Chain, s.nodes[at].ID) {
			own++
		}
	}
	members, namers = p.On(id)
	return max(members-own*number(p.Member), 0), max(namers-own*number(p.Namer), 0)
}

func number(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// missedColocations returns 2 for each group that node i has no copy of, 1 if it lacks only the
// leader, and 2 if the followers could not come along.
func (s *subject) missedColocations(i int) (missed int32) {
	w, n := &s.wishes, &s.nodes[i]
	for _, x := range w.follows {
		if members, _ := s.others(x.Peers, i); members == 0 {
			missed += 2
		} else if x.leader != nil && !s.r.Holds(x.leader, n.ID) {
			missed++
		}
	}
	if i != s.victim && (w.tied || len(w.followers) > 0) {
		if w.tied || !n.fits(s.takes) || slices.ContainsFunc(w.followers, func(f *placement.Chain) bool { return !s.mayFollow(f, i) }) {
			missed += 2
		}
	}
	return missed
}

// conflicts returns how many copies on node i the chain wants to keep away from, plus those that
// want to keep away from it. Its followers count with it, but not against each other.
func (s *subject) conflicts(i int) int32 {
	w, count := &s.wishes, 0
	for k := range w.apart {
		p := &w.apart[k]
		members, namers := p.On(s.nodes[i].ID)
		for j := range w.apart {
			if o := &w.apart[j]; o.Label == p.Label && (w.of[j] != s.current.Chain || s.current.holds(i)) && s.r.Holds(w.of[j], s.nodes[i].ID) {
				members, namers = members-number(o.Member), namers-number(o.Namer)
			}
		}
		count += members*number(p.Namer) + namers*number(p.Member)
	}
	return max(int32(count), s.wishes.tolerated) //nolint:gosec // copies on one node
}
