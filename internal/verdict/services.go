package verdict

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Services judges the services of all nodes during one term (docs/internals/rules.md#o13). Each round makes the
// checks of [Services.Due], and then commits the result of [Services.Judge].
type Services struct {
	Leader placement.NodeID
	Leases *lessor.Leases // nodes name their check when they renew their lease

	records map[placement.Incarnation]*record
}

// Check is the health check of one service in one round.
type Check struct {
	Node    *placement.Node
	Check   string   // "tcp", or the path of a URL
	Results []Result // one for each witness; the caller fills in what it has found

	record *record
}

// Due returns the checks of the next round. A process that is new since the last round is starting; in the first
// round of a term, none is.
func (s *Services) Due(view *fsm.View) (checks []Check) {
	records := map[placement.Incarnation]*record{}
	alive := s.alive(view)
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		r := s.records[n.Incarnation]
		if r == nil {
			r = new(record)
			if s.records != nil {
				r.starting()
			}
		}
		records[n.Incarnation] = r
		switch last := s.Leases.Last(n); {
		case s.unchecked(view, n):
		case last.Down: // its program is not running, which the cluster knows without a check
			r.starting()
		case n.State != placement.NodeAlive || last.Stopping:
			*r = record{}
		case last.Check != "":
			checks = append(checks, newCheck(n, last.Check, r, alive))
		}
		return true
	})
	s.records = records
	return checks
}

// unchecked reports whether a node has no service to check. Nodes renew their lease only while some chain needs
// an owner.
func (s *Services) unchecked(view *fsm.View, n *placement.Node) bool {
	last := s.Leases.Last(n)
	return view.FeatureLevel < placement.ConditionsLevel || !view.NodesOwn() || !n.CanOwn() ||
		last.Node != "" && last.Check == ""
}

// alive returns the nodes that can make checks. The leader is first, because to ask it needs no call.
func (s *Services) alive(view *fsm.View) (nodes []placement.NodeID) {
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if id == s.Leader {
			nodes = slices.Insert(nodes, 0, id)
		} else if n.State == placement.NodeAlive {
			nodes = append(nodes, id)
		}
		return true
	})
	return nodes
}

func newCheck(n *placement.Node, check string, r *record, alive []placement.NodeID) Check {
	others := alive // in a cluster of one, the node checks itself
	if len(alive) > 1 {
		others = slices.DeleteFunc(slices.Clone(alive), func(id placement.NodeID) bool { return id == n.ID })
	}
	c := Check{Node: n, Check: check, record: r}
	for _, id := range r.witnesses(others) {
		c.Results = append(c.Results, Result{Witness: id})
	}
	return c
}

// Judge records the results of a round, and returns the conditions that change. A change waits a little for other
// services that are about to make the same one. So if all fail or recover at about the same time, no node looks
// better than the others in between, and no chain moves.
func (s *Services) Judge(view *fsm.View, checks []Check) (ops []fsm.Op) {
	set := func(n *placement.Node, why string) {
		ops = append(ops, condition(s.Leader, view, n, placement.ConditionService, why)...)
	}
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if s.unchecked(view, n) {
			set(n, "")
		}
		return true
	})
	toBegin, toEnd := roundsMin, roundsMin
	for _, c := range checks {
		c.record.add(c.Results)
		switch r := c.record; {
		case !c.blamed() && (r.failures > 0 && r.failures < roundsMin || r.excused > 0):
			toBegin = roundsMax
		case c.blamed() && r.passes > 0 && r.passes < roundsMin:
			toEnd = roundsMax
		}
	}
	for _, c := range checks {
		switch r := c.record; {
		case c.blamed() && r.passes >= toEnd:
			set(c.Node, "")
		case c.blamed() && r.same >= roundsMin, !c.blamed() && r.failures >= toBegin:
			set(c.Node, c.why())
		}
	}
	return ops
}

func (c Check) blamed() bool { return c.Node.Condition(placement.ConditionService) != nil }

// why returns the cause of the condition of a node whose service fails.
func (c Check) why() string {
	check := c.Check
	if strings.HasPrefix(check, "/") {
		check = "GET " + check
	}
	return fmt.Sprintf("its service at %s fails the health check (%s): %s",
		c.Node.Addresses.Service, check, c.record.why)
}
