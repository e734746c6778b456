package scheduler

import (
	"math/bits"
	"slices"

	"github.com/holdfast-cluster/holdfast/placement"
)

// copyIndex has the copies on one node that the rebalancer might move, by class.
type copyIndex struct {
	classes   []*classCopies
	byClass   map[Class]*classCopies
	lastClass *classCopies // caches the last result of classFor
}

// classCopies holds the copies of one class on one node, grouped by similar use of resources.
type classCopies struct {
	class  Class
	keys   []uint64 // sorted; keys[i] is the key of groups[i]
	groups []*similarCopies
}

// Similarity is the largest factor between the weights, the sizes, or the amounts of a named
// resource of two copies that the rebalancer calls similar.
const Similarity = 1.25

// similarCopies is a group of copies on one node with similar weights, sizes and named resources; see [Similarity].
type similarCopies struct {
	key            uint64
	chains         chainSet
	fingerprintSum uint64 // sum of the copies' fingerprints, to detect that all copies are equal
	totalWeight    int64  // the total weight of the copies

	firstChain       *placement.Chain // the chain with the lowest id; nil = not looked up yet
	firstFingerprint uint64           // the fingerprint of the first chain's copy
}

// demandKeys summarizes the resources that a copy uses. Similar copies have the same key, and only equal copies
// have the same fingerprint.
func demandKeys(v *placement.View, c *placement.Chain, node placement.NodeID) (key, fingerprint uint64) {
	weight, size := v.WeightOn(c, node), c.StoredBytes()
	named := uint64(0)
	fingerprint = mixHash(mixHash(0, weight), size)
	for _, r := range c.Spec.Uses {
		for _, b := range []byte(r.Name) {
			named = mixHash(named, int64(b))
		}
		named, fingerprint = mixHash(named, int64(bucketOf(int64(r.Amount), 2))), mixHash(fingerprint, int64(r.Amount))
	}
	//nolint:gosec // buckets are below 512
	return uint64(bucketOf(weight, 3))<<55 | uint64(bucketOf(size, 2))<<46 | named>>18, fingerprint
}

// mixHash returns a hash of a hash and a number.
func mixHash(hash uint64, x int64) uint64 {
	hi, lo := bits.Mul64(hash^uint64(x)^0xa0761d6478bd642f, 0x9e3779b97f4a7c15) //nolint:gosec // any bits will do
	return hi ^ lo
}

// bucketOf returns the logarithmic bucket of a number. Each power of two is divided into 2^kept buckets.
func bucketOf(x int64, kept int) int {
	if x < 1<<kept {
		return int(max(x, 0))
	}
	n := bits.Len64(uint64(x))
	return (n-kept)<<kept + int(x>>(n-kept-1))&(1<<kept-1)
}

// sample returns the group's first chain, and whether all copies in the group use exactly the same resources.
func (g *similarCopies) sample(v *placement.View, node placement.NodeID) (c *placement.Chain, equal bool) {
	if g.firstChain == nil {
		id := g.chains.Min()
		g.firstChain = v.Chain(id)
		_, g.firstFingerprint = demandKeys(v, g.firstChain, node)
	}
	return g.firstChain, g.fingerprintSum == g.firstFingerprint*uint64(g.chains.Len()) //nolint:gosec // a length
}

// groupFor returns the group with the given key, and creates it if necessary.
func (c *classCopies) groupFor(key uint64) *similarCopies {
	i, found := slices.BinarySearch(c.keys, key)
	if !found {
		c.keys, c.groups = slices.Insert(c.keys, i, key), slices.Insert(c.groups, i, &similarCopies{key: key})
	}
	return c.groups[i]
}

// indexCopies adds a chain's ready copies to the copyIndex of their nodes. If put is false, it removes them.
func (x *workIndex) indexCopies(c *placement.Chain, nodes []*placement.Node, put bool) {
	class := specClass(c.Spec)
	var buffer [64]byte
	key, fingerprint := demandKeys(&x.view, c, "")
	for i := range nodes {
		h := &c.Holders[i]
		if !isReady(h) || h.Lost {
			continue
		}
		s := x.copiesOn[h.Node]
		if s == nil {
			s = &copyIndex{byClass: map[Class]*classCopies{}}
			x.copiesOn[h.Node] = s
		}
		if c.Spec.Owned { // the owner's copy may weigh more
			key, fingerprint = demandKeys(&x.view, c, h.Node)
		}
		class.Racks = otherCopyRacks(c, i, nodes)
		all := s.classFor(&class, appendZones(buffer[:0], c, i, nodes))
		g := all.groupFor(key)
		if g.firstChain = nil; put {
			g.chains.Insert(c.ID)
			g.fingerprintSum += fingerprint
			g.totalWeight += x.view.WeightOn(c, h.Node)
		} else {
			g.chains.Delete(c.ID)
			g.fingerprintSum -= fingerprint
			g.totalWeight -= x.view.WeightOn(c, h.Node)
			s.prune(all, g)
		}
	}
}

// classFor returns the entry for a class with the given zones, and creates it if necessary. The zones are passed as
// bytes, so that only a new class allocates a string.
func (s *copyIndex) classFor(class *Class, zones []byte) *classCopies {
	key := *class
	if key.Zones = string(zones); s.lastClass != nil && s.lastClass.class == key {
		return s.lastClass
	}
	if s.lastClass = s.byClass[key]; s.lastClass == nil {
		s.lastClass = &classCopies{class: *class}
		s.lastClass.class.Zones = string(zones)
		s.byClass[s.lastClass.class], s.classes = s.lastClass, append(s.classes, s.lastClass)
	}
	return s.lastClass
}

// prune removes a group, and then its class, if it is empty.
func (s *copyIndex) prune(all *classCopies, g *similarCopies) {
	if g.chains.Len() > 0 {
		return
	}
	i, _ := slices.BinarySearch(all.keys, g.key)
	if all.keys, all.groups = slices.Delete(all.keys, i, i+1), slices.Delete(all.groups, i, i+1); len(all.groups) == 0 {
		s.lastClass = nil
		delete(s.byClass, all.class)
		s.classes = slices.DeleteFunc(s.classes, func(x *classCopies) bool { return x == all })
	}
}
