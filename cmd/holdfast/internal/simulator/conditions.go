package simulator

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/placement"
)

// nodeOf describes the node of a group that has that many before it.
func (s *Scenario) nodeOf(g *NodeGroup, turn int) *placement.Node {
	self := g.like
	self.ID = placement.NodeID(fmt.Sprintf("%s%d", g.Name, turn+1))
	self.Instance = string(self.ID)
	if self.Zone == "" && len(s.Zones) > 0 {
		self.Zone, turn = s.Zones[turn%len(s.Zones)], turn/len(s.Zones)
	}
	if len(g.Racks) > 0 {
		self.Rack = g.Racks[turn%len(g.Racks)]
	}
	return &self
}

// cluster returns what conditions are read against.
func (s *Scenario) cluster() *condition.Cluster {
	var nodes []*placement.Node
	if s.snapshot != nil {
		nodes = condition.Of(&s.snapshot.View).Nodes()
	}
	for i := range s.Nodes {
		for turn := range min(s.Nodes[i].Count, nodesMax-len(nodes)) { // check refuses more
			nodes = append(nodes, s.nodeOf(&s.Nodes[i], turn))
		}
	}
	return condition.OfNodes(nodes)
}

// readConditions translates the conditions of the group as the API does.
func (g *ChainGroup) readConditions(c *condition.Cluster) error {
	w := &g.Spec
	labels, _ := placement.LabelsOf(w.Labels) // check reports what is wrong
	g.conditions = placement.Spec{Labels: labels, Require: w.Require, Prefer: w.Prefer, AntiAffinity: w.AntiAffinity, Colocate: w.Colocate}
	if err := c.ReadSpec(&g.conditions, nil); err != nil {
		return fmt.Errorf("spec.%w", err)
	}
	return nil
}

// warnings returns the conditions without an effect.
func (s *Scenario) warnings() (all []string) {
	c := s.cluster()
	warn := func(g *ChainGroup) {
		for _, text := range c.Warnings(&g.conditions) {
			all = append(all, fmt.Sprintf("chains %s: %s", g.Name, text))
		}
	}
	for i := range s.Chains {
		warn(&s.Chains[i])
	}
	for i := range s.Events {
		if g := s.Events[i].Put; g != nil {
			warn(g)
		}
	}
	return all
}
