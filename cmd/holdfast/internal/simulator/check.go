package simulator

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

func (s *Scenario) checkEvent(e *Event) error {
	kind := ""
	for _, c := range []struct {
		key   string
		given bool
		check func() error
	}{
		{"add", e.Add != nil, func() error { return s.checkAdd(e.Add) }},
		{"lose", e.Lose != nil, func() error { return s.checkPick(e.Lose) }},
		{"return", e.Return != nil, func() error { return s.checkPick(e.Return) }},
		{"drain", e.Drain != nil, func() error { return s.checkDrain(e.Drain) }},
		{"uncordon", e.Uncordon != nil, func() error { return s.checkPick(e.Uncordon) }},
		{"weight", e.Weight != nil, func() error {
			return cmp.Or(first(outside("weight", e.Weight.Weight, 0, 1)), s.checkPick(&e.Weight.Pick))
		}},
		{"config", e.Config != nil, func() error { _, err := override(s.baseConfig(), e.Config); return err }},
		{"noise", e.Noise != nil, func() error { return nil }},
		{"put", e.Put != nil, func() error { return s.checkPut(e.Put) }},
		{"delete", e.Delete != nil, func() error { return s.checkDelete(e.Delete) }},
		{"drift", e.Drift != nil, func() error { return s.checkDrift(e.Drift) }},
		{"load", e.Load != nil, func() error { return s.checkLoad(e.Load) }},
		{"grow", e.Grow != nil, func() error { return s.checkGrow(e.Grow) }},
		{"resume_repair", e.ResumeRepair, func() error { return nil }},
	} {
		if !c.given {
			continue
		}
		if kind != "" {
			return fmt.Errorf("%s: an event does one thing, and %s is given already", c.key, kind)
		}
		kind = c.key
		if err := c.check(); err != nil {
			return fmt.Errorf("%s.%w", c.key, err)
		}
	}
	e.Name = cmp.Or(e.Name, strings.ReplaceAll(kind, "_", " "))
	if e.Noise != nil {
		if err := first(outside("noise", *e.Noise, 0, 1)); err != nil {
			return err
		}
	}
	return first(
		problem{e.At.Duration > s.Duration.Duration, fmt.Sprintf("at: it is after the end of the run (duration %v)", s.Duration.Duration)},
		problem{kind == "", "at: nothing happens then; give add, lose, return, drain, uncordon, weight, config, noise, put, delete, drift, load, grow or resume_repair"},
	)
}

func (s *Scenario) nodeGroup(name string) *NodeGroup {
	if i := slices.IndexFunc(s.Nodes, func(g NodeGroup) bool { return g.Name == name }); i >= 0 {
		return &s.Nodes[i]
	}
	return nil
}

func (s *Scenario) checkAdd(a *AddNodes) error {
	if s.snapshot != nil {
		n := s.snapshot.Node(placement.NodeID(a.Like))
		if n == nil {
			return fmt.Errorf("like: the snapshot has no node %q; name the one that the new nodes are like", a.Like)
		}
		a.group = &NodeGroup{Name: addedGroup, Load: loadUsual, like: *n}
	} else if a.group = s.nodeGroup(cmp.Or(a.Like, s.Nodes[0].Name)); a.group == nil {
		return fmt.Errorf("like: there is no group of nodes %q", a.Like)
	}
	return first(outside("count", float64(a.Count), 1, nodesMax))
}

func (p *Pick) given() bool {
	return p.All || len(p.Nodes) > 0 || p.Group != "" || p.Zone != "" || p.Rack != "" || p.Count != 0
}

func (s *Scenario) checkPick(p *Pick) error {
	grouped := s.nodeGroup(p.Group) != nil
	zoned := slices.Contains(s.Zones, p.Zone) || slices.ContainsFunc(s.Nodes, func(g NodeGroup) bool { return g.Zone == p.Zone })
	racked := slices.ContainsFunc(s.Nodes, func(g NodeGroup) bool { return g.Rack == p.Rack || slices.Contains(g.Racks, p.Rack) })
	if s.snapshot != nil {
		grouped = p.Group == addedGroup
		s.snapshot.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
			zoned, racked = zoned || n.Zone == p.Zone, racked || n.Rack == p.Rack
			return true
		})
		for _, id := range p.Nodes {
			if s.snapshot.Node(placement.NodeID(id)) == nil && !strings.HasPrefix(id, addedGroup) {
				return fmt.Errorf("nodes: the snapshot has no node %q", id)
			}
		}
	}
	return first(
		problem{!p.given(), "all: say which nodes: all, nodes, group, zone, rack or count"},
		problem{p.Group != "" && !grouped, fmt.Sprintf("group: there is no group of nodes %q", p.Group)},
		problem{p.Zone != "" && !zoned, fmt.Sprintf("zone: no node is in zone %q", p.Zone)},
		problem{p.Rack != "" && !racked, fmt.Sprintf("rack: no node is in rack %q", p.Rack)},
		problem{p.Count < 0, "count: it is negative"},
	)
}

// checkStart checks what can be checked before the nodes exist.
func (s *Scenario) checkStart(g *ChainGroup) error {
	st := g.Start
	if st == nil {
		return nil
	}
	if st.given() {
		if err := s.checkPick(&st.Pick); err != nil {
			return fmt.Errorf("start.%w", err)
		}
	}
	for i, list := range st.Holders {
		if err := first(
			problem{len(list) > placement.DesiredMax, fmt.Sprintf("%d nodes given, at most %d are allowed", len(list), placement.DesiredMax)},
			problem{len(slices.Compact(slices.Sorted(slices.Values(list)))) < len(list), "a node is given twice"},
		); err != nil {
			return fmt.Errorf("start.holders[%d]: %w", i, err)
		}
	}
	return first(
		problem{!st.given() && len(st.Holders)+len(st.Owners) == 0, "start: give holders, owners, or a set of nodes: nodes, group, zone, rack or count"},
		problem{st.given() && len(st.Holders) > 0, "start.holders: give them or a set of nodes, not both"},
		problem{len(st.Holders) > g.Count, fmt.Sprintf("start.holders: %d lists for %d chains", len(st.Holders), g.Count)},
		problem{len(st.Owners) > g.Count, fmt.Sprintf("start.owners: %d owners for %d chains", len(st.Owners), g.Count)},
		problem{len(st.Owners) > 0 && !g.Spec.Owned, "start.owners: the chains need no owner; add owned: true to their spec"},
	)
}

func (s *Scenario) checkPut(g *ChainGroup) error {
	if g.Start != nil {
		return errors.New("start: the scheduler places the chains of an event")
	}
	return g.check(map[string]bool{}, s.cluster())
}

func (s *Scenario) checkDrain(d *Drain) error {
	d.Then = cmp.Or(d.Then, thenStay)
	return cmp.Or(first(
		problem{!slices.Contains([]string{thenStay, thenUncordon, thenRemove}, d.Then), fmt.Sprintf("then: %q is none of stay, uncordon, remove", d.Then)},
		problem{d.AtOnce < 0, "at_once: it is negative"},
	), s.checkPick(&d.Pick))
}

func (s *Scenario) checkDrift(d *Drift) error {
	d.Every.Duration = cmp.Or(d.Every.Duration, time.Minute)
	d.For.Duration = cmp.Or(d.For.Duration, s.Duration.Duration)
	return first(
		outside("share", d.Share, 0, 1),
		problem{len(d.Factor) != 2 || !(d.Factor[0] > 0 && d.Factor[0] <= d.Factor[1] && d.Factor[1] <= 1000), "factor: give the smallest and the largest, above 0 and at most 1000"},
		problem{d.Every.Duration < time.Second, "every: must be at least 1s"},
	)
}

func (s *Scenario) hasChainGroup(name string) bool {
	return slices.ContainsFunc(s.Chains, func(g ChainGroup) bool { return g.Name == name }) ||
		slices.ContainsFunc(s.Events, func(e Event) bool { return e.Put != nil && e.Put.Name == name })
}

func (s *Scenario) checkDelete(d *DeleteChains) error {
	return first(
		problem{!s.hasChainGroup(d.Group), fmt.Sprintf("group: there is no group of chains %q", d.Group)},
		problem{d.Count < 0, "count: it is negative"},
	)
}

func (s *Scenario) checkPickChains(p *PickChains) error {
	return first(
		problem{!p.All && len(p.Chains) == 0 && p.Group == "" && p.Prefix == "" && p.Count == 0, "all: say which chains: all, chains, group, prefix or count"},
		problem{p.Group != "" && !s.hasChainGroup(p.Group), fmt.Sprintf("group: there is no group of chains %q", p.Group)},
		problem{p.Count < 0, "count: it is negative"},
	)
}

func (s *Scenario) checkLoad(l *SetLoad) error {
	return cmp.Or(s.checkPickChains(&l.PickChains), first(
		problem{(l.To == nil) == (l.Factor == nil), "to: give one of to, factor"},
		problem{l.Factor != nil && *l.Factor < 0, "factor: it is negative"},
		l.To.checkLoad("to"),
	))
}

func (s *Scenario) checkGrow(g *Grow) error {
	err := first(
		problem{g.Factor == 0 && g.By == 0, "by: give by, or a factor above 0"},
		outside("factor", g.Factor, 0, 1000),
		problem{g.Every.Duration != 0 && g.Every.Duration < time.Second, "every: must be at least 1s"},
		problem{g.Every.Duration == 0 && g.For.Duration != 0, "for: give every, too"},
	)
	g.Factor, g.For.Duration = cmp.Or(g.Factor, 1), cmp.Or(g.For.Duration, s.Duration.Duration)
	return cmp.Or(s.checkPickChains(&g.PickChains), err)
}
