package server

import (
	"context"
	"encoding/json"
	"errors"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/outage"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// resolveChange checks a change against the state, and replaces its zones and racks by nodes.
func (s *Server) resolveChange(ctx context.Context, v *fsm.View, c *api.PlanChange) (*whatif.Change, error) {
	out := new(whatif.Change)
	var err error
	if out.Plan.Drain, err = members(v, "drain", c.Drain); err != nil {
		return nil, err
	}
	weighted, err := members(v, "weight", sortedNames(c.Weight))
	if err != nil {
		return nil, err
	}
	for _, id := range weighted {
		w := c.Weight[string(id)]
		if w < 0 || w > 1 {
			return nil, api.InvalidField("weight", "weight: %v for node %s is not within 0..1", w, id)
		}
		score, _ := placement.ScoreOf(w)
		out.Plan.Weights = append(out.Plan.Weights, fsm.SetWeight{Node: id, Weight: score})
	}
	if out.Lose, err = lostNodes(v, c); err != nil {
		return nil, err
	}
	for _, a := range c.Add {
		if a.Count < 1 || a.Count > api.PlanNodesMax-len(out.Like) {
			return nil, api.InvalidField("add", "add: %d is not a possible number of nodes: a plan may add 1 to %d", a.Count, api.PlanNodesMax)
		}
		like, err := members(v, "like", []string{a.Like})
		if err != nil {
			return nil, err
		}
		out.Like = append(out.Like, slices.Repeat(like, a.Count)...)
	}
	if len(c.Set) > 0 {
		cfg, err := s.configWith(ctx, v, c.Set)
		if err != nil {
			return nil, err
		}
		out.Plan.SetConfig(cfg)
	}
	return out, nil
}

// configWith returns the configuration of v with some keys changed.
func (s *Server) configWith(ctx context.Context, v *fsm.View, keys map[string]any) (placement.Config, error) {
	patch, err := json.Marshal(keys)
	if err != nil {
		return v.Config, errorf("encode the settings: %w", err)
	}
	cfg, err := merge(patch, v.Config)
	if p, ok := errors.AsType[*api.Problem](err); ok {
		return cfg, api.InvalidField("set", "set: %s", p.Detail)
	}
	if err != nil {
		return cfg, err
	}
	return s.configAtLevel(ctx, cfg)
}

// members returns the named nodes in order, each once.
func members(v *fsm.View, field string, names []string) ([]placement.NodeID, error) {
	if len(names) > api.PlanNodesMax {
		return nil, api.InvalidField(field, "%s: %d nodes given, at most %d are allowed", field, len(names), api.PlanNodesMax)
	}
	var ids []placement.NodeID
	for _, name := range names {
		id, err := nodeID(field, name)
		if err != nil {
			return nil, err
		}
		if v.Node(id) == nil {
			return nil, unknownNode(id)
		}
		ids = append(ids, id)
	}
	slices.Sort(ids)
	return slices.Compact(ids), nil
}

// lostNodes returns the nodes that a change loses: alone, or with their zone or rack.
func lostNodes(v *fsm.View, c *api.PlanChange) ([]placement.NodeID, error) {
	lost, err := members(v, "lose", c.Lose)
	if err != nil {
		return nil, err
	}
	zones, racks := map[string][]*placement.Node{}, map[string][]*placement.Node{}
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if n.Zone != "" {
			zones[n.Zone] = append(zones[n.Zone], n)
		}
		if n.Rack != "" {
			racks[n.Rack], racks[n.Zone+"/"+n.Rack] = append(racks[n.Rack], n), append(racks[n.Zone+"/"+n.Rack], n)
		}
		return true
	})
	for _, d := range []struct {
		field, kind string
		names       []string
		nodes       map[string][]*placement.Node
		hasWorker   func(*placement.View, string) bool
	}{
		{"lose_zone", "zone", c.LoseZone, zones, outage.ZoneHasWorker},
		{"lose_rack", "rack", c.LoseRack, racks, outage.RackHasWorker},
	} {
		for _, name := range slices.Compact(slices.Sorted(slices.Values(d.names))) {
			nodes := d.nodes[name]
			if len(nodes) == 0 && !d.hasWorker(&v.View, name) {
				return nil, api.InvalidField(d.field, "%s: no node is in %s %.80q", d.field, d.kind, name)
			}
			for _, n := range nodes {
				if n.Zone != nodes[0].Zone {
					return nil, api.InvalidField(d.field, "%s: several zones have a rack %s: name one, such as %s/%[2]s", d.field, name, n.Zone)
				}
				lost = append(lost, n.ID)
			}
		}
	}
	return lost, nil
}
