package scorer

import (
	"cmp"
	"fmt"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// part is an axis with the rank that it belongs to. Of the parts of one rank, that with the highest
// cost is to blame.
type part struct {
	scheduler.Axis
	rank int
	cost float64
}

// fromUser reports whether the part is a score that a user has supplied.
func (p *part) fromUser() bool { return p.Name == "pushed" || p.Name == scheduler.CustomAxis }

// Axes returns the axes that matter for a node and a chain in the order of their goals, and the
// name of the one that lowers the score.
func (b *bound) Axes(chain placement.ChainID, node placement.NodeID) (axes []scheduler.Axis, limiting string) {
	i := b.index(node)
	if i == none || !b.setChain(chain) {
		return nil, ""
	}
	s := b.copyFor(i)
	o, score := s.offer(i), s.scoreOn(i)
	if why := s.exclusion(i); why != "" {
		axes, limiting = []scheduler.Axis{{Name: "gate", Input: why}}, "gate"
	} else if best := s.baseline(); millionths(score) < placement.ScoreOne {
		limiting = s.deciding(&o, best)
	}
	for _, p := range s.parts(&o) {
		if p.rank == rankZone && s.victim != i && s.victim != none && len(b.current.stay) > 1 {
			p.Input += ", once that on " + string(s.from) + " has left"
		}
		if p.Name == limiting && !p.fromUser() {
			p.Value = min(p.Value, score)
		}
		axes = append(axes, p.Axis)
	}
	return axes, limiting
}

// Contrast compares node with other or, if that is "", with the best other node.
func (b *bound) Contrast(chain placement.ChainID, from, node, other placement.NodeID) scheduler.DecidingGoal {
	s, i, j := b.copyOf(chain, from), b.index(node), b.index(other)
	if j == none {
		j = s.search(func(o *offer) bool { return o.node != i }).node
	}
	g := scheduler.DecidingGoal{Axis: "gate", Node: node, Found: cmp.Or(s.exclusion(i), "no other node may take the copy")}
	if j == none {
		return g
	}
	x, y := s.offer(i), s.offer(j)
	if s.exclusion(i)+s.exclusion(j) == "" {
		if g.Axis = s.deciding(&x, &y); x.beats(&y) {
			g.Axis = s.deciding(&y, &x)
		}
	}
	found := func(o *offer) string {
		parts := s.parts(o)
		if k := slices.IndexFunc(parts, func(p part) bool { return p.Name == g.Axis }); k >= 0 {
			return parts[k].found()
		}
		return cmp.Or(s.exclusion(o.node), s.unfitness(o), "nothing against it")
	}
	g.Other, g.Found, g.OtherFound = b.nodes[j].ID, found(&x), found(&y)
	return g
}

// found returns the numbers of a part.
func (p *part) found() string {
	if p.Name == "pushed" {
		return fmt.Sprintf("%.3g, %s", p.Value, p.Input)
	}
	return cmp.Or(p.Input, fmt.Sprintf("%.3g", p.Value))
}

// unfitness says why the node of o is not fit enough for the copy, or returns "" if it is.
func (s *subject) unfitness(o *offer) string {
	if millionths(o.fitness) >= s.current.floor {
		return ""
	}
	parts := s.fitnessParts(o, &s.nodes[o.node])
	worst := slices.MinFunc(parts, func(x, y part) int { return cmp.Compare(x.Value, y.Value) })
	return fmt.Sprintf("its fitness is %.3g (%s)", o.fitness, worst.Name)
}

// deciding returns the axis because of which o is worse than best.
func (s *subject) deciding(o, best *offer) string {
	rank, name, most := o.ranks.differs(&best.ranks), scheduler.LoadAxis, math.Inf(-1)
	if rank == rankOver {
		return "capacity"
	}
	// A user's score above the floor adds to the price, but it is never the reason why a copy leaves.
	leaves := o.node == s.victim && millionths(s.against(o, best)) < s.current.floor
	theirs := s.parts(best)
	for _, p := range s.parts(o) {
		if k := slices.IndexFunc(theirs, func(x part) bool { return x.Name == p.Name }); k >= 0 {
			p.cost -= theirs[k].cost
		}
		priced := rank == rankLevel && p.rank == rankFitness && p.cost > 0 && (!leaves || !p.fromUser())
		if (p.rank == rank || priced) && p.cost > most {
			name, most = p.Name, p.cost
		}
	}
	return name
}

// exclusion returns why the rules exclude node i, or "".
func (s *subject) exclusion(i int) string {
	c, n := s.current.Chain, &s.nodes[i]
	switch {
	case i == s.victim && !s.leaves, i != s.victim && s.takesCopy(i):
		return ""
	case i == s.victim && n.Draining():
		return fmt.Sprintf("node %s is %s", n.ID, n.Eligibility)
	case s.refuses(n):
		return fmt.Sprintf("node %s: %s", n.ID, s.custom.Refuse(c, n.Node))
	case i == s.victim:
		why, _ := s.view.EligibleHolder(c, n.ID)
		return why
	}
	if v := s.view.EligibleTarget(c, n.ID); !v.OK() {
		return v.Detail
	}
	return s.view.MayReplace(c, s.from, n.ID).Detail
}

// parts returns the axes of an offer. Those that are relative to other nodes have the value 1.
func (s *subject) parts(o *offer) []part {
	n := &s.nodes[o.node]
	return slices.Concat(s.capacityParts(o, n), s.spreadParts(o, n), s.fitnessParts(o, n), s.wishParts(o), s.levelParts(o, n))
}

func newPart(name string, rank int, value, cost float64, format string, args ...any) part {
	return part{scheduler.Axis{Name: name, Value: value, Input: fmt.Sprintf(format, args...)}, rank, cost}
}

// copies returns "no other copy", "1 other copy" or "2 other copies".
func copies(n int, kind string) string {
	if n > 1 {
		return fmt.Sprintf("%d %scopies", n, kind)
	}
	return []string{"no ", "1 "}[n] + kind + "copy"
}

func (s *subject) spreadParts(o *offer, n *node) (list []part) {
	inZone, inRack := 0, int(o.ranks[rankRack])
	for _, i := range s.current.stay {
		if i != s.victim && s.nodes[i].zone == n.zone {
			inZone++
		}
	}
	spec := s.current.spec
	switch {
	case s.zones == 0 && spec.Isolate != placement.IsolateZone:
	case spec.Spread == placement.SpreadNone && spec.MaxPerZone == 0 && spec.Isolate != placement.IsolateZone:
	case n.zone == noZone:
		list = append(list, newPart("spread", rankZone, 1, 0, "the node has no zone"))
	default:
		list = append(list, newPart("spread", rankZone, 1, 0, "%s in zone %s", copies(inZone, "other "), n.Zone))
	}
	if n.racked && len(s.spread.others) > 0 {
		list = append(list, newPart("rack", rankRack, 1, 0, "%s in rack %s", copies(inRack, "other "), n.Rack))
	} else if inRack > 0 {
		list = append(list, newPart("rack", rankRack, 1, 0, "the node has no rack"))
	}
	return list
}

func (s *subject) fitnessParts(o *offer, n *node) (list []part) {
	c, held := &s.current, s.current.holds(o.node)
	add := func(name string, value float64, format string, args ...any) {
		list = append(list, newPart(name, rankFitness, value, unfitPrice*(1-value), format, args...))
	}
	if n.CapacityBytes > 0 {
		list = append(list, newPart("free", rankRoom, 1, 0, "disk %.1f%% full, limit %.4g%%", 100*s.fillWith(o, resourceBytes), 100*s.view.Config.FullAt()))
	} else if n.roomBytes > 0 {
		list = append(list, newPart("free", rankRoom, 1, 0, "%s", s.volumeText(o, n)))
	}
	add("weight", n.weight, "%v of %v", n.Weight, s.maxWeight)
	if c := n.slow; c != nil {
		add("health", min(s.healthOn(o.node), s.slowness(n, held)), "%s: %s", c.Kind, c.Why)
	} else if n.crawls && !held {
		add("health", s.healthOn(o.node), "a copy to it has been much slower than to other nodes")
	} else if readings := n.readings.String(); readings != "" {
		add("health", s.healthOn(o.node), "%s", readings)
	}
	if n.doubt != "" && !held {
		add(n.doubt, unknown, "unknown")
	}
	if w := c.preferences; w != nil && w.anchored {
		if rtt, known := s.distance(w, o.node); known {
			add("near", near(rtt), "%v to the nearest node with %s", rtt.Round(10*time.Microsecond), strings.Join(c.spec.Near, " or "))
		} else if !held {
			add("near", unknown, "unknown")
		}
	}
	if x := c.opinions.Of(n.Node, held); x.Source != "" {
		add("pushed", x.Score.Float(), "%v", x)
	}
	if score, known := s.customScore(n); known && s.custom.Explain != nil {
		add(scheduler.CustomAxis, score, "%s", s.custom.Explain(c.Chain, n.Node))
	} else if known {
		add(scheduler.CustomAxis, score, "")
	}
	return list
}

// capacityParts says which capacity the node of o exceeds, if any.
func (s *subject) capacityParts(o *offer, n *node) []part {
	for _, r := range s.current.spec.Uses {
		if g := n.gauges[s.named(r.Name)]; g.use > g.limit {
			return []part{newPart("capacity", rankOver, 1, 0, "%v of %v %s in use", placement.Amount(g.use), placement.Amount(g.limit), r.Name)}
		}
	}
	if o.ranks[rankOver] > 0 {
		return []part{newPart("capacity", rankOver, 1, 0, "disk %.1f%% full", 100*s.fillWith(o, resourceBytes))}
	}
	return nil
}

// fillWith returns the use per capacity of a resource on the node of o, with the copy.
func (s *subject) fillWith(o *offer, k int) float64 {
	g := s.nodes[o.node].gauges[k]
	if o.node != s.victim {
		g.use += s.takes[k]
	}
	return g.fill()
}

func (s *subject) wishParts(o *offer) (list []part) {
	c := &s.current
	switch followers := len(s.wishes.followers); {
	case len(s.wishes.follows) > 0 && o.ranks[rankColocate] == 0:
		list = append(list, newPart("colocate", rankColocate, 1, 0, "with %s", strings.Join(c.spec.Colocate, ", ")))
	case len(s.wishes.follows) > 0:
		list = append(list, newPart("colocate", rankColocate, 1, 0, "not with all of %s", strings.Join(c.spec.Colocate, ", ")))
	case o.ranks[rankColocate] > 0:
		list = append(list, newPart("colocate", rankColocate, 1, 0, "the chains that want to be with it could not follow"))
	case followers > 0 || s.wishes.tied:
		list = append(list, newPart("colocate", rankColocate, 1, 0, "with the chains that want to be with it"))
	}
	if len(c.apart) > 0 {
		count, labels := 0, make([]string, len(c.apart))
		for k := range c.apart {
			p := &c.apart[k]
			members, namers := s.others(p, o.node)
			if labels[k] = p.Label.Key + "=" + p.Label.Value; !p.Namer {
				members = namers
			}
			count += members
		}
		list = append(list, newPart("anti-affinity", rankApart, 1, 0, "%s to keep apart from: %s", copies(count, ""), strings.Join(labels, ", ")))
	}
	if wanted := c.spec.Prefer; len(wanted) > 0 {
		list = append(list, newPart("prefer", rankLevel, 1, unpreferredPrice*o.unpreferred,
			"%d of %d preferred expressions are missed", missed(s.nodes[o.node].Node, wanted), len(wanted)))
	}
	return list
}

func (s *subject) levelParts(o *offer, n *node) (list []part) {
	sign := 1.0
	if o.node == s.victim {
		sign = -1
	}
	for _, x := range s.demand.needs {
		r, fill := &s.resources[x.k], s.fillWith(o, x.k)
		name, text := r.name, fmt.Sprintf("%.1f%% in use, mean %.1f%%", 100*fill, 100*r.mean)
		switch {
		case x.k == resourceLoad:
			text = fmt.Sprintf("load %.4g, mean %.4g", fill/float64(placement.ScoreOne), r.mean/float64(placement.ScoreOne))
		case x.k == resourceCopies:
			text = fmt.Sprintf("copies %.4g, mean %.4g", fill, r.mean)
		case (scheduler.Axis{Name: name}).Goal() != scheduler.GoalLevel:
			name = "resource " + name
		}
		list = append(list, newPart(name, rankLevel, 1, x.weight*s.slope(n, x.k, sign*x.amount), "%s", text))
	}
	return list
}
