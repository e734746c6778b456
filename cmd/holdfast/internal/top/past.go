package top

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/placement"
)

// together is how long a step lasts: what happens within this time is one step.
const together = 250 * time.Millisecond

// Step returns the next time at which something happened, or the one before with by < 0. Zero is
// now, both for at and for the result.
func (s *State) Step(at time.Time, by int) time.Time {
	all := s.steps()
	i := len(all) // now
	if !at.IsZero() {
		found := false
		if i, found = slices.BinarySearchFunc(all, at, time.Time.Compare); !found && by > 0 {
			i--
		}
	}
	if i += by; i >= len(all) {
		return time.Time{}
	}
	return all[max(i, 0)]
}

// steps returns the times at which something happened, the oldest first. Each is the end of a step.
func (s *State) steps() []time.Time {
	var all []time.Time
	for i := range s.Decisions {
		if s.Decisions[i].Verdict == "accepted" {
			all = append(all, s.Decisions[i].WallTime)
		}
	}
	for i := range s.Acts {
		if n := len(s.Decisions); n == 0 || !s.Acts[i].WallTime.Before(s.Decisions[n-1].WallTime) {
			all = append(all, s.Acts[i].WallTime)
		}
	}
	slices.SortFunc(all, time.Time.Compare)
	var out []time.Time
	var first time.Time
	for _, t := range all {
		if len(out) > 0 && t.Sub(first) < together {
			out[len(out)-1] = t
			continue
		}
		first = t
		out = append(out, t)
	}
	return out
}

// before returns the state at an earlier time: this one with the later decisions undone.
func (s *State) before(t time.Time) *State {
	out := *s
	out.past = true
	out.Overview.Time = t
	out.Overview.Nodes = slices.Clone(s.Overview.Nodes)
	for i := range out.Overview.Nodes {
		out.Overview.Nodes[i].Heard = nil
	}
	status := &out.Overview.Status
	status.Freeze, status.RepairPause, status.Owned = nil, nil, api.OwnedCounts{}
	status.Chains.Total -= s.pools().Chains
	status.Leader, status.Pools = nil, nil
	if id := s.leaderAt(t); id != "" {
		status.Leader = &api.Leader{Node: id}
	}
	chains := map[string]*api.Chain{}
	for i := range s.Chains {
		c := s.Chains[i]
		c.Owner = nil
		c.Holders = slices.Clone(c.Holders)
		chains[c.ID] = &c
	}
	for len(out.Decisions) > 0 && out.Decisions[0].WallTime.After(t) {
		if d := &out.Decisions[0]; d.Verdict == "accepted" {
			out.undo(d, chains)
		}
		out.Decisions = out.Decisions[1:]
	}
	for len(out.Acts) > 0 && out.Acts[0].WallTime.After(t) {
		out.undoAct(&out.Acts[0], chains)
		out.Acts = out.Acts[1:]
	}
	out.Chains = nil
	for i := range s.Chains {
		if c := chains[s.Chains[i].ID]; c != nil {
			out.Chains = append(out.Chains, *c)
		}
	}
	if !s.Some {
		out.count()
	}
	return &out
}

// undo takes one decision back.
func (s *State) undo(d *api.Decision, chains map[string]*api.Chain) {
	from, to := string(d.From), string(d.To)
	if d.Kind == "node" {
		s.undoNode(d)
		return
	}
	c := chains[d.Chain]
	if c == nil {
		return
	}
	switch d.Kind {
	case "assign", "open-move":
		c.Holders = slices.DeleteFunc(c.Holders, func(h api.Holder) bool { return h.Node == to })
		if d.ReasonName == string(placement.ReasonFirstCopy) {
			delete(chains, d.Chain)
		}
	case "complete":
		hold(c, to, "pulling")
		hold(c, from, "ready")
	case "drop":
		hold(c, from, "ready")
	case "call-off":
		hold(c, to, "pulling")
	}
}

// undoAct takes back a change of the desired copies, or the start of a maintenance.
func (s *State) undoAct(a *api.ActRecord, chains map[string]*api.Chain) {
	if desired, ok := a.Before["desired"].(float64); ok && chains[string(a.Target)] != nil {
		chains[string(a.Target)].Spec.Desired = new(int(desired))
	}
	for i := range s.Overview.Nodes {
		if n := &s.Overview.Nodes[i]; a.Act == "start-maintenance" && n.ID == string(a.Target) && n.Eligibility == "maintenance" {
			n.Eligibility = "eligible"
		}
	}
}

// undoNode takes back that a node joined or came to be in a state.
func (s *State) undoNode(d *api.Decision) {
	nodes := &s.Overview.Nodes
	i := slices.IndexFunc(*nodes, func(n api.NodeBrief) bool { return n.ID == string(d.To) })
	if i < 0 {
		return
	}
	switch {
	case d.ReasonName == "joined":
		*nodes = slices.Delete(*nodes, i, i+1)
	case isState(d.Was):
		(*nodes)[i].State = d.Was
	case d.Was != "":
		(*nodes)[i].Eligibility = d.Was
	}
}

// isState reports whether a name is the state of a node, and not its eligibility.
func isState(word string) bool {
	return slices.Contains([]string{"alive", "suspect", "sick", "dead", "left"}, word)
}

// hold makes a node a holder in the given phase.
func hold(c *api.Chain, node, phase string) {
	if node == "" {
		return
	}
	c.Holders = slices.DeleteFunc(c.Holders, func(h api.Holder) bool { return h.Node == node })
	c.Holders = append(c.Holders, api.Holder{Node: node, Phase: phase})
}

// count sets the numbers of copies of the nodes.
func (s *State) count() {
	copies := map[string]int{}
	for i := range s.Chains {
		for _, h := range s.Chains[i].Holders {
			if h.Phase == "ready" {
				copies[h.Node]++
			}
		}
	}
	for i := range s.Overview.Nodes {
		s.Overview.Nodes[i].Copies = copies[s.Overview.Nodes[i].ID]
	}
}

// leaderAt returns which node led, or "" if the history does not tell.
func (s *State) leaderAt(t time.Time) string {
	if s.leaderless(t) {
		return ""
	}
	var next *api.Decision // the first election after t
	for i := range s.Decisions {
		d := &s.Decisions[i]
		if d.Kind != "leader" {
			continue
		}
		if !d.WallTime.After(t) {
			return string(d.To)
		}
		next = d
	}
	if next == nil {
		if l := s.Overview.Status.Leader; l != nil {
			return l.Node
		}
		return ""
	}
	for i := range s.Decisions { // the first leader is known from its failure
		d := &s.Decisions[i]
		if fell(d) && d.WallTime.Sub(next.WallTime).Abs() < 3*time.Second {
			return string(d.To)
		}
	}
	return ""
}
