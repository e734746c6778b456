package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/internal/replicas/steps"
	"github.com/holdfast-cluster/holdfast/placement"
)

// This file gives an adopted database the spec that its nodes have recorded (docs/internals/rules.md#r9).

// recorded is a node's answer to the question for its records.
type recorded struct {
	copies map[holder.Replica]*driver.Record
	err    error
}

// nodePort is a port on a node.
type nodePort struct {
	node placement.NodeID
	port string
}

// askOnce returns a function that returns the records of a node. It asks each node only once.
func (s *Server) askOnce(ctx context.Context) func(placement.NodeID) recorded {
	answers := map[placement.NodeID]recorded{}
	return func(node placement.NodeID) recorded {
		answer, ok := answers[node]
		if ok || s.cfg.Inspector == nil {
			return answer
		}
		records, err := s.cfg.Inspector.RecordedSpecs(ctx, node)
		answer = recorded{map[holder.Replica]*driver.Record{}, err}
		for _, r := range records {
			answer.copies[holder.Replica{Chain: r.Chain, ID: r.Data}] = r
		}
		answers[node] = answer
		return answer
	}
}

// describeDatabase completes the description of a chain that adopts the copies of adapters.
func (sel *selection) describeDatabase(v *fsm.View, out *api.AdoptedChain, copies []fsm.UnlistedCopy) {
	record := sel.lastRecord(out, copies)
	if record == nil {
		out.Acks = &sel.acks
		out.Desired = max(out.Desired, sel.acks+1)
		return
	}
	spec := record.Spec
	if sel.acksGiven {
		spec.Acks = &sel.acks
	}
	spec.Desired = max(cmp.Or(sel.desired, spec.Desired), *spec.Acks+1)
	spec.MinReady = min(spec.MinReady, spec.Desired)
	if *spec.Acks == 0 {
		spec.OnSilence = "" // no replica could renew the lease
	}
	out.Spec = new(api.SpecOf(&spec))
	out.Acks = spec.Acks
	out.Desired = spec.Desired
	if sel.desired != 0 && sel.desired < spec.Desired {
		out.Warnings = append(out.Warnings, fmt.Sprintf("its acks need %d copies; for fewer, give --acks", spec.Desired))
	}
	out.Warnings = append(out.Warnings, sel.takePort(v, &spec, copies)...)
	out.Warnings = append(out.Warnings, sel.reader.warnings(record.Chain, &spec)...)
}

// lastRecord returns the newest record of the copies, or nil. It warns in out if another one may be newer.
func (sel *selection) lastRecord(out *api.AdoptedChain, copies []fsm.UnlistedCopy) *driver.Record {
	recordOf := func(node placement.NodeID) *driver.Record {
		return sel.records(node).copies[holder.Replica{Chain: copies[0].Chain, ID: copies[0].Data}]
	}
	var chosen, last *driver.Record
	if sel.node != "" {
		chosen = recordOf(sel.node)
	}
	for _, c := range copies {
		r := recordOf(c.Node)
		if r == nil || (chosen != nil && r.Lineage != chosen.Lineage) {
			continue
		}
		if last == nil || r.Revision > last.Revision {
			last = r
		}
	}
	for _, c := range copies {
		r, err := recordOf(c.Node), sel.records(c.Node).err
		switch {
		case err != nil:
			out.Warnings = append(out.Warnings, fmt.Sprintf(
				"node %s may know a newer spec, but cannot be asked: %s", c.Node, clipped(err.Error(), itemDetailMax)))
		case r != nil && r.Lineage != last.Lineage && !r.Spec.Equal(&last.Spec):
			// A recovery advances the revisions to the clock, but that does not prove which of two is later.
			out.Warnings = append(out.Warnings, fmt.Sprintf(
				"node %s knows another spec, with a recovery between the two; to take it, add --node %[1]s", c.Node))
		}
	}
	return last
}

// takePort returns a warning for each other chain that has the port of spec on a node with one of the copies.
// The chains that the request adopts before this one count, too.
func (sel *selection) takePort(v *fsm.View, spec *placement.Spec, copies []fsm.UnlistedCopy) (warnings []string) {
	port := steps.PortOf(spec)
	if port == "" {
		return nil
	}
	told := []placement.ChainID{copies[0].Chain}
	for _, c := range copies {
		at := nodePort{c.Node, port}
		v.ChainsOn(c.Node, func(other *placement.Chain, _ *placement.Holder) bool {
			if other.Spec.Acks != nil && steps.PortOf(other.Spec) == port {
				sel.ports[at] = other.ID
			}
			return true
		})
		other := cmp.Or(sel.ports[at], c.Chain)
		sel.ports[at] = other
		if !slices.Contains(told, other) {
			told = append(told, other)
			warnings = append(warnings, fmt.Sprintf("chain %s has port %s on node %s, too, and only one can listen "+
				"there; change the label port of one of them", other, port, c.Node))
		}
	}
	return warnings
}
