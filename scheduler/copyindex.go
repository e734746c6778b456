package scheduler

import (
	"math/bits"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/chainset"
	"github.com/holdfast-cluster/holdfast/placement"
)

// copyIndex has the copies on one node that balance might move, by class.
type copyIndex struct {
	copies  []*classCopies
	byClass map[Class]*classCopies
	last    *classCopies // the one that of returned last
}

// classCopies has the chains with a copy of one class on one node, by what they take of it.
type classCopies struct {
	class  Class
	keys   []uint64 // of groups, sorted
	groups []*similarCopies
}

// Similarity is the largest factor between the weights, the sizes, or the amounts of a named
// resource of two copies that balance calls similar.
const Similarity = 1.25

// similarCopies has the chains whose copies are similar in all that they take of a node.
type similarCopies struct {
	key    uint64
	chains chainSet
	sum    uint64 // of the fingerprints of the copies
	weight int64  // of all the copies

	first *placement.Chain // the first of chains; nil = not looked up yet
	print uint64           // its fingerprint
	tie   uint64           // orders groups that gain the same; it changes with each move, so that they take turns
}

// demandKeys returns a key that similar copies share, and a fingerprint that only equal ones do.
func demandKeys(v *placement.View, c *placement.Chain, node placement.NodeID) (key, fingerprint uint64) {
	weight, size := v.WeightOn(c, node), c.StoredBytes()
	named := uint64(0)
	fingerprint = mix(mix(0, weight), size)
	for _, r := range c.Spec.Uses {
		for _, b := range []byte(r.Name) {
			named = mix(named, int64(b))
		}
		named, fingerprint = mix(named, int64(rankOf(int64(r.Amount), 2))), mix(fingerprint, int64(r.Amount))
	}
	return uint64(rankOf(weight, 3))<<55 | uint64(rankOf(size, 2))<<46 | named>>18, fingerprint //nolint:gosec // ranks are below 512
}

// mix returns a hash of a hash and a number.
func mix(hash uint64, x int64) uint64 {
	hi, lo := bits.Mul64(hash^uint64(x)^0xa0761d6478bd642f, 0x9e3779b97f4a7c15) //nolint:gosec // any bits will do
	return hi ^ lo
}

// rankOf returns the rank of a number, which keeps that many of its bits after the first.
func rankOf(x int64, kept int) int {
	if x < 1<<kept {
		return int(max(x, 0))
	}
	n := bits.Len64(uint64(x))
	return (n-kept)<<kept + int(x>>(n-kept-1))&(1<<kept-1)
}

// sample returns the first chain, and whether all copies take exactly as much as its own.
func (g *similarCopies) sample(v *placement.View, node placement.NodeID) (c *placement.Chain, equal bool) {
	if g.first == nil {
		id := g.chains.Min()
		g.first = v.Chain(id)
		_, g.print = demandKeys(v, g.first, node)
		g.tie = mix(chainset.Hash(id), int64(g.chains.Len()))
	}
	return g.first, g.sum == g.print*uint64(g.chains.Len()) //nolint:gosec // a length
}

// of returns the copies with that key.
func (c *classCopies) of(key uint64) *similarCopies {
	i, found := slices.BinarySearch(c.keys, key)
	if !found {
		c.keys, c.groups = slices.Insert(c.keys, i, key), slices.Insert(c.groups, i, &similarCopies{key: key})
	}
	return c.groups[i]
}

// indexCopies adds the copies of a balanced chain to its nodes' indexes, or removes them if
// put is false.
func (a *workIndex) indexCopies(c *placement.Chain, nodes []*placement.Node, put bool) {
	class := specClass(c.Spec)
	var buffer [64]byte
	key, fingerprint := demandKeys(&a.view, c, "")
	for i := range nodes {
		h := &c.Holders[i]
		if !settled(h) || h.Lost {
			continue
		}
		s := a.copiesOn[h.Node]
		if s == nil {
			s = &copyIndex{byClass: map[Class]*classCopies{}}
			a.copiesOn[h.Node] = s
		}
		if c.Spec.Owned { // the owner's copy may weigh more
			key, fingerprint = demandKeys(&a.view, c, h.Node)
		}
		class.Racks = racksOf(c, i, nodes)
		all := s.of(&class, appendZones(buffer[:0], c, i, nodes))
		g := all.of(key)
		if g.first = nil; put {
			g.chains.Insert(c.ID)
			g.sum += fingerprint
			g.weight += a.view.WeightOn(c, h.Node)
		} else {
			g.chains.Delete(c.ID)
			g.sum -= fingerprint
			g.weight -= a.view.WeightOn(c, h.Node)
			s.prune(all, g)
		}
	}
}

// of returns the copies of the class with those zones. The zones are passed as bytes, so that
// only a new class allocates a string.
func (s *copyIndex) of(class *Class, zones []byte) *classCopies {
	key := *class
	if key.Zones = string(zones); s.last != nil && s.last.class == key {
		return s.last
	}
	if s.last = s.byClass[key]; s.last == nil {
		s.last = &classCopies{class: *class}
		s.last.class.Zones = string(zones)
		s.byClass[s.last.class], s.copies = s.last, append(s.copies, s.last)
	}
	return s.last
}

// prune removes a group, and then its class, if it is empty.
func (s *copyIndex) prune(all *classCopies, g *similarCopies) {
	if g.chains.Len() > 0 {
		return
	}
	i, _ := slices.BinarySearch(all.keys, g.key)
	if all.keys, all.groups = slices.Delete(all.keys, i, i+1), slices.Delete(all.groups, i, i+1); len(all.groups) == 0 {
		s.last = nil
		delete(s.byClass, all.class)
		s.copies = slices.DeleteFunc(s.copies, func(x *classCopies) bool { return x == all })
	}
}
