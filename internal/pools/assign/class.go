package assign

import (
	"cmp"
	"fmt"
	"math"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/placement"
)

// class is the chains of a pool that require and prefer the same.
type class struct {
	id              int
	require, prefer []string
	// groups has the workers that miss none of the preferences, those that miss one, and so on. The last
	// has all that satisfy the requirements, and is shared with classes that prefer something else.
	groups []*group
	givers ranked.Set[placement.Incarnation, float64] // by what they keep without their lightest chain of it

	chains, vacant int
}

// group is the workers that some expressions select.
type group struct {
	key     string
	selects func(*placement.Worker) bool
	classes int
	// bySize has those of them that have room, by their fill. Sizes are kept apart, because
	// the same chain adds more to the fill of a smaller one.
	bySize []sized
}

// sized is the workers of a group that have about one size. On ties, the newest is the lowest, so that during
// a rolling update chains go where they can stay.
type sized struct {
	step    int
	workers *ranked.Set[placement.Incarnation, float64]
}

// of returns the workers of a group that have about that size.
func (g *group) of(size float64) *ranked.Set[placement.Incarnation, float64] {
	step := int(math.Round(4 * math.Log2(size)))
	i, ok := slices.BinarySearchFunc(g.bySize, step, func(s sized, step int) int { return cmp.Compare(s.step, step) })
	if !ok {
		g.bySize = slices.Insert(g.bySize, i, sized{step, new(ranked.Set[placement.Incarnation, float64])})
	}
	return g.bySize[i].workers
}

// missed returns how many of the preferences a worker does not satisfy.
func (k *class) missed(w *placement.Worker) (n int) {
	for _, expr := range k.prefer {
		if !w.Matches(expr) {
			n++
		}
	}
	return n
}

// surcharge returns what a worker's missed preferences add to its fill, for the chains of a class.
func (p *Pool) surcharge(w *worker, k *class) float64 {
	if len(k.prefer) == 0 {
		return 0
	}
	return p.charge * float64(k.missed(w.state)) / float64(len(k.prefer))
}

// classOf returns the class of a spec, which it adds if necessary.
func (p *Pool) classOf(spec *placement.Spec) *class {
	key := "~" // so that the classes that need more come first
	if len(spec.Require)+len(spec.Prefer) > 0 {
		key = fmt.Sprintf("%02d%q%q", placement.ExpressionsMax-len(spec.Require), spec.Require, spec.Prefer)
	}
	if k, ok := p.classes.Get(key); ok {
		return k
	}
	p.lastClass++
	k := &class{id: p.lastClass, require: spec.Require, prefer: spec.Prefer}
	suits := func(w *placement.Worker) bool { return w.Unmet(k.require) == "" }
	for missed := range k.prefer {
		selects := func(w *placement.Worker) bool { return suits(w) && k.missed(w) == missed }
		k.groups = append(k.groups, p.group(fmt.Sprint(key, missed), selects))
	}
	k.groups = append(k.groups, p.group(fmt.Sprintf("%q", k.require), suits))
	p.classes.Set(key, k)
	p.emptied = true
	if len(k.prefer) > 0 {
		p.preferring++
	}
	return k
}

// group returns a group for one more class, and adds it if necessary.
func (p *Pool) group(key string, selects func(*placement.Worker) bool) *group {
	g, ok := p.groups.Get(key)
	if !ok {
		g = &group{key: key, selects: selects}
		p.groups.Set(key, g)
		for _, w := range p.allWorkers() {
			p.enrol(w, g)
		}
	}
	g.classes++
	return g
}

func (p *Pool) enrol(w *worker, g *group) {
	if g.selects(w.state) {
		w.groups = append(w.groups, g)
		p.touch(w)
	}
}

// classesKept is how many classes a pool may have before it forgets those without chains. Adding one takes
// time in proportion to the workers.
const classesKept = 8

// forgetClasses removes the classes that have no chains.
func (p *Pool) forgetClasses() {
	if !p.emptied || p.classes.Len() <= classesKept {
		return
	}
	p.emptied = false
	p.rank() // so that no worker refers to them
	groups := p.groups.Len()
	keys, classes := p.classes.KeyValues()
	for i, k := range classes {
		if k.chains > 0 {
			continue
		}
		p.classes.Delete(keys[i])
		if len(k.prefer) > 0 {
			p.preferring--
		}
		for _, g := range k.groups {
			g.classes--
			if g.classes == 0 {
				p.groups.Delete(g.key)
			}
		}
	}
	if p.groups.Len() < groups {
		for _, w := range p.allWorkers() {
			w.groups = slices.DeleteFunc(w.groups, func(g *group) bool { return g.classes == 0 })
		}
	}
}

// emptiest returns the admitted worker with room that is least full with a chain, and that price.
func (p *Pool) emptiest(c *chain, admit func(*worker) bool) (best *worker, price float64) {
	p.rank()
	for _, g := range c.class.groups {
		for _, s := range g.bySize {
			for id := range s.workers.Ascend() {
				w := p.workers[id]
				if !admit(w) {
					continue
				}
				its := p.fill(w, c.amount) + p.surcharge(w, c.class)
				if best == nil || its < price || (its == price && w.id > best.id) {
					best, price = w, its
				}
				break
			}
		}
	}
	return best, price
}
