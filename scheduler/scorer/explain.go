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

// component is a score component with the priority of its goal. Among the components of one goal, the one with the
// highest cost is reported as the reason for a low score.
type component struct {
	scheduler.Axis
	goalPriority int
	cost         float64
}

// isFromUser reports whether the component is a score that a user has supplied.
func (p *component) isFromUser() bool { return p.Name == "pushed" || p.Name == scheduler.CustomAxis }

// Axes returns the components of a node's score for a chain, in the order of their goals, and the name of the
// component that lowers the score.
func (b *passScores) Axes(chain placement.ChainID, node placement.NodeID) (axes []scheduler.Axis, limiting string) {
	i := b.nodeIndex(node)
	if i == noIndex || !b.selectChain(chain) {
		return nil, ""
	}
	s := b.copyToScoreOn(i)
	o := s.rateNode(i)
	score := s.scoreOn(i)
	if why := s.whyExcluded(i); why != "" {
		axes, limiting = []scheduler.Axis{{Name: "gate", Input: why}}, "gate"
	} else if best := s.bestCandidate(); toScore(score) < placement.ScoreOne {
		limiting = s.decidingComponent(&o, best)
	}
	for _, p := range s.components(&o) {
		if p.goalPriority == rankZone && s.victim != i && s.victim != noIndex && len(b.currentChain.stayingNodes) > 1 {
			p.Input += ", once that on " + string(s.from) + " has left"
		}
		if p.Name == limiting && !p.isFromUser() {
			p.Value = min(p.Value, score)
		}
		axes = append(axes, p.Axis)
	}
	return axes, limiting
}

// Contrast returns the score component that decides between two nodes. If the second node is "", the best other
// node is used.
func (b *passScores) Contrast(chain placement.ChainID, from, node, other placement.NodeID) scheduler.DecidingGoal {
	s := b.copyOf(chain, from)
	i := b.nodeIndex(node)
	j := b.nodeIndex(other)
	if j == noIndex {
		j = s.findBestCandidate(func(o *candidate) bool { return o.node != i }).node
	}
	g := scheduler.DecidingGoal{
		Axis: "gate", Node: node, Found: cmp.Or(s.whyExcluded(i), "no other node may take the copy"),
	}
	if j == noIndex {
		return g
	}
	x, y := s.rateNode(i), s.rateNode(j)
	if s.whyExcluded(i)+s.whyExcluded(j) == "" {
		g.Axis = s.decidingComponent(&x, &y)
		if x.beats(&y) {
			g.Axis = s.decidingComponent(&y, &x)
		}
	}
	found := func(o *candidate) string {
		parts := s.components(o)
		if k := slices.IndexFunc(parts, func(p component) bool { return p.Name == g.Axis }); k >= 0 {
			return parts[k].valueText()
		}
		return cmp.Or(s.whyExcluded(o.node), s.whyUnfit(o), "nothing against it")
	}
	g.Other, g.Found, g.OtherFound = b.nodes[j].ID, found(&x), found(&y)
	return g
}

// valueText formats the component's value, or what it was computed from.
func (p *component) valueText() string {
	if p.Name == "pushed" {
		return fmt.Sprintf("%.3g, %s", p.Value, p.Input)
	}
	return cmp.Or(p.Input, fmt.Sprintf("%.3g", p.Value))
}

// whyUnfit says why the candidate's fitness is below the floor, or returns "" if it is not.
func (s *scoredCopy) whyUnfit(o *candidate) string {
	if toScore(o.fitness) >= s.currentChain.floor {
		return ""
	}
	parts := s.fitnessComponents(o, &s.nodes[o.node])
	worst := slices.MinFunc(parts, func(x, y component) int { return cmp.Compare(x.Value, y.Value) })
	return fmt.Sprintf("its fitness is %.3g (%s)", o.fitness, worst.Name)
}

// decidingComponent returns the name of the score component that makes a candidate worse than the best one.
func (s *scoredCopy) decidingComponent(o, best *candidate) string {
	rank := o.ranks.firstDifference(&best.ranks)
	name := scheduler.LoadAxis
	most := math.Inf(-1)
	if rank == rankOverCapacity {
		return "capacity"
	}
	// A user's score above the floor adds to the price, but it is never the reason why a copy leaves.
	leaves := o.node == s.victim && toScore(s.scoreAgainst(o, best)) < s.currentChain.floor
	theirs := s.components(best)
	for _, p := range s.components(o) {
		if k := slices.IndexFunc(theirs, func(x component) bool { return x.Name == p.Name }); k >= 0 {
			p.cost -= theirs[k].cost
		}
		priced := rank == rankLoad && p.goalPriority == rankFitness && p.cost > 0 && (!leaves || !p.isFromUser())
		if (p.goalPriority == rank || priced) && p.cost > most {
			name, most = p.Name, p.cost
		}
	}
	return name
}

// whyExcluded returns why the rules exclude node i, or "".
func (s *scoredCopy) whyExcluded(i int) string {
	c := s.currentChain.Chain
	n := &s.nodes[i]
	switch {
	case i == s.victim && !s.needsNewNode, i != s.victim && s.canTakeCopy(i):
		return ""
	case i == s.victim && n.Draining():
		return fmt.Sprintf("node %s is %s", n.ID, n.Eligibility)
	case s.customRefuses(n):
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

// components returns the score components of a candidate. Components that are relative to other nodes have the
// value 1.
func (s *scoredCopy) components(o *candidate) []component {
	n := &s.nodes[o.node]
	return slices.Concat(s.capacityComponents(o, n), s.spreadComponents(o, n), s.fitnessComponents(o, n),
		s.affinityComponents(o),
		s.resourceComponents(o, n))
}

func newComponent(name string, rank int, value, cost float64, format string, args ...any) component {
	return component{scheduler.Axis{Name: name, Value: value, Input: fmt.Sprintf(format, args...)}, rank, cost}
}

// copiesText returns "no other copy", "1 other copy" or "2 other copies".
func copiesText(n int, kind string) string {
	if n > 1 {
		return fmt.Sprintf("%d %scopies", n, kind)
	}
	return []string{"no ", "1 "}[n] + kind + "copy"
}

func (s *scoredCopy) spreadComponents(o *candidate, n *node) (list []component) {
	inZone, inRack := 0, int(o.ranks[rankRack])
	for _, i := range s.currentChain.stayingNodes {
		if i != s.victim && s.nodes[i].zone == n.zone {
			inZone++
		}
	}
	spec := s.currentChain.spec
	switch {
	case s.zoneCount == 0 && spec.Isolate != placement.IsolateZone:
	case spec.Spread == placement.SpreadNone && spec.MaxPerZone == 0 && spec.Isolate != placement.IsolateZone:
	case n.zone == noZone:
		list = append(list, newComponent("spread", rankZone, 1, 0, "the node has no zone"))
	default:
		list = append(list, newComponent("spread", rankZone, 1, 0, "%s in zone %s", copiesText(inZone, "other "), n.Zone))
	}
	if n.hasRack && len(s.spread.otherDomains) > 0 {
		list = append(list, newComponent("rack", rankRack, 1, 0, "%s in rack %s", copiesText(inRack, "other "), n.Rack))
	} else if inRack > 0 {
		list = append(list, newComponent("rack", rankRack, 1, 0, "the node has no rack"))
	}
	return list
}

func (s *scoredCopy) fitnessComponents(o *candidate, n *node) (list []component) {
	c := &s.currentChain
	held := s.currentChain.hasCopyOn(o.node)
	add := func(name string, value float64, format string, args ...any) {
		list = append(list, newComponent(name, rankFitness, value, unfitPrice*(1-value), format, args...))
	}
	if n.CapacityBytes > 0 {
		list = append(list, newComponent("free", rankFullDisk, 1, 0, "disk %.1f%% full, limit %.4g%%",
			100*s.utilizationWithCopy(o, resourceBytes), 100*s.view.Config.FullAt()))
	} else if n.roomBytes > 0 {
		list = append(list, newComponent("free", rankFullDisk, 1, 0, "%s", s.volumeText(o, n)))
	}
	add("weight", n.weight, "%v of %v", n.Weight, s.maxWeight)
	if c := n.slowCondition; c != nil {
		add("health", min(s.healthOn(o.node), s.slowNodeHealth(n, held)), "%s: %s", c.Kind, c.Why)
	} else if n.copiesSlowly && !held {
		add("health", s.healthOn(o.node), "a copy to it has been much slower than to other nodes")
	} else if readings := n.healthReadings.String(); readings != "" {
		add("health", s.healthOn(o.node), "%s", readings)
	}
	if n.unknownComponent != "" && !held {
		add(n.unknownComponent, unknownFitness, "unknown")
	}
	if w := c.preferences; w != nil && w.hasRTTs {
		if rtt, known := s.rttToAnchor(w, o.node); known {
			add("near", rttScore(rtt), "%v to the nearest node with %s", rtt.Round(10*time.Microsecond),
				strings.Join(c.spec.Near, " or "))
		} else if !held {
			add("near", unknownFitness, "unknown")
		}
	}
	if x := c.pushedScores.Of(n.Node, held); x.Source != "" {
		add("pushed", x.Score.Float(), "%v", x)
	}
	if score, known := s.customScore(n); known && s.custom.Explain != nil {
		add(scheduler.CustomAxis, score, "%s", s.custom.Explain(c.Chain, n.Node))
	} else if known {
		add(scheduler.CustomAxis, score, "")
	}
	return list
}

// capacityComponents says which capacity the candidate node exceeds, if any.
func (s *scoredCopy) capacityComponents(o *candidate, n *node) []component {
	for _, r := range s.currentChain.spec.Uses {
		if g := n.gauges[s.resourceIndex(r.Name)]; g.use > g.limit {
			return []component{newComponent("capacity", rankOverCapacity, 1, 0, "%v of %v %s in use", placement.Amount(g.use),
				placement.Amount(g.limit), r.Name)}
		}
	}
	if o.ranks[rankOverCapacity] > 0 {
		return []component{
			newComponent("capacity", rankOverCapacity, 1, 0, "disk %.1f%% full", 100*s.utilizationWithCopy(o, resourceBytes)),
		}
	}
	return nil
}

// utilizationWithCopy returns the utilization of resource k that the candidate node would have if it held the copy.
func (s *scoredCopy) utilizationWithCopy(o *candidate, k int) float64 {
	g := s.nodes[o.node].gauges[k]
	if o.node != s.victim {
		g.use += s.resourcesUsed[k]
	}
	return g.utilization()
}

func (s *scoredCopy) affinityComponents(o *candidate) (list []component) {
	c := &s.currentChain
	switch followers := len(s.affinities.followers); {
	case len(s.affinities.colocations) > 0 && o.ranks[rankColocate] == 0:
		list = append(list, newComponent("colocate", rankColocate, 1, 0, "with %s", strings.Join(c.spec.Colocate, ", ")))
	case len(s.affinities.colocations) > 0:
		list = append(list, newComponent("colocate", rankColocate, 1, 0, "not with all of %s",
			strings.Join(c.spec.Colocate, ", ")))
	case o.ranks[rankColocate] > 0:
		list = append(list, newComponent("colocate", rankColocate, 1, 0,
			"the chains that want to be with it could not follow"))
	case followers > 0 || s.affinities.tooManyFollowers:
		list = append(list, newComponent("colocate", rankColocate, 1, 0, "with the chains that want to be with it"))
	}
	if len(c.antiAffinities) > 0 {
		count := 0
		labels := make([]string, len(c.antiAffinities))
		for k := range c.antiAffinities {
			p := &c.antiAffinities[k]
			members, namers := s.countPeerCopies(p, o.node)
			if labels[k] = p.Label.Key + "=" + p.Label.Value; !p.Namer {
				members = namers
			}
			count += members
		}
		list = append(list, newComponent("anti-affinity", rankAntiAffinity, 1, 0, "%s to keep apart from: %s",
			copiesText(count, ""), strings.Join(labels, ", ")))
	}
	if wanted := c.spec.Prefer; len(wanted) > 0 {
		list = append(list, newComponent("prefer", rankLoad, 1, unpreferredPrice*o.missedPreferences,
			"%d of %d preferred expressions are missed", countMissed(s.nodes[o.node].Node, wanted), len(wanted)))
	}
	return list
}

func (s *scoredCopy) resourceComponents(o *candidate, n *node) (list []component) {
	sign := 1.0
	if o.node == s.victim {
		sign = -1
	}
	for _, x := range s.demand.byResource {
		r := &s.resources[x.resourceIndex]
		fill := s.utilizationWithCopy(o, x.resourceIndex)
		name := r.name
		text := fmt.Sprintf("%.1f%% in use, mean %.1f%%", 100*fill, 100*r.meanUtilization)
		switch {
		case x.resourceIndex == resourceLoad:
			text = fmt.Sprintf("load %.4g, mean %.4g", fill/float64(placement.ScoreOne),
				r.meanUtilization/float64(placement.ScoreOne))
		case x.resourceIndex == resourceCopies:
			text = fmt.Sprintf("copies %.4g, mean %.4g", fill, r.meanUtilization)
		case (scheduler.Axis{Name: name}).Goal() != scheduler.GoalLevel:
			name = "resource " + name
		}
		list = append(list, newComponent(name, rankLoad, 1, x.priceShare*s.penaltySlope(n, x.resourceIndex, sign*x.amount),
			"%s", text))
	}
	return list
}
