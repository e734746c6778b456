package outage

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// database returns whether a database would take writes. That needs a primary, and acks replicas
// that confirm them (docs/internals/rules.md#r3).
func (p *Plan) database(c *status.Chain) (outcome, why string) {
	vacancy, vacant := p.Vacant[c.ID]
	switch {
	case p.NoQuorum && p.continues(c):
		return "", ""
	case p.NoQuorum:
		return api.ServiceStops, whyNoLease
	case vacancy.Final:
		return api.ServiceStops, "no primary, and so no repair: " + vacancy.Why
	case vacant:
		return api.ServiceWaits, "no primary: " + vacancy.Why
	}
	acks := *c.Spec.Acks
	owner := p.Present.Owner(c.ID)
	stays := p.keeps(owner)
	fit, faults := p.members(c, p.Start)
	switch {
	case stays && c.WhyUnfit(owner.Node) != "":
		return api.ServiceWaits, "its primary " + c.WhyUnfit(owner.Node)
	case stays && fit > acks:
		return "", ""
	case acks == 0 && fit+len(faults) > 0:
		return api.ServiceFailover, status.Because("acks is 0, so its last writes may be lost", faults)
	case fit > acks:
		return api.ServiceFailover, "another member becomes the primary, with every confirmed write"
	}
	end := p.After.View
	lack := fmt.Sprintf("a write needs %d copies that are caught up, and %d would be left", acks+1, fit)
	lack = status.Because(lack, faults)
	fit, faults = p.members(c, end)
	switch {
	case fit > acks:
		return api.ServiceRepair, lack
	case fit+len(faults) > acks:
		return api.ServiceWaits, lack
	case p.Stopped != "":
		return api.ServiceUnknown, whyIncomplete
	case end.Owner(c.ID).Vacant():
		return api.ServiceStops, "no primary: " + end.WhyNoPrimary(end.Chain(c.ID), nil, 0)
	}
	return api.ServiceStops, lack + "; too few other nodes with an adapter can take one"
}

// continues reports whether the primary of c would take writes without a leader (docs/internals/rules.md#r11).
func (p *Plan) continues(c *status.Chain) bool {
	owner := p.Present.Owner(c.ID)
	if !c.Spec.Continues() || !p.keeps(owner) || c.WhyUnfit(owner.Node) != "" {
		return false
	}
	fit, _ := p.members(c, p.Start)
	return fit > *c.Spec.Acks
}

// members returns how many members that c has in v would confirm writes, and what is wrong with the others
// on live nodes. A fault of the present lasts.
func (p *Plan) members(c *status.Chain, v *placement.View) (fit int, faults []string) {
	for _, m := range v.Replication(c.ID).Members {
		switch why := c.WhyUnfit(m.Node); {
		case !alive(v.Node(m.Node)):
		case why != "" && !p.endsLag(c, m.Node):
			faults = append(faults, why)
		case p.Present.Node(m.Node).Absent():
			faults = append(faults, inMaintenance(m.Node))
		default:
			fit++
		}
	}
	return fit, faults
}

// endsLag reports whether a replica that lags would replace the lost primary, and so have nobody to lag behind.
// With acks 0 its lag still counts, since it says which writes are lost.
func (p *Plan) endsLag(c *status.Chain, node placement.NodeID) bool {
	promoted := !p.keeps(p.Present.Owner(c.ID)) && p.After.View.Owner(c.ID).Node == node
	return promoted && *c.Spec.Acks > 0 && c.Lags(node)
}

// owned returns whether a chain without acks would have an owner whose service works.
func (p *Plan) owned(c *placement.Chain) (outcome, why string) {
	takesOver := func(h placement.Holder) bool {
		return p.Start.MayOwn(p.Start.Chain(c.ID), h.Node).OK() && p.whyNoService(h.Node) == ""
	}
	owner := p.Present.Owner(c.ID)
	end := p.After.View
	switch last := end.Owner(c.ID); {
	case p.NoQuorum:
		return api.ServiceStops, whyNoLease
	case last.Vacant() && p.Stopped == "":
		return api.ServiceStops, "no owner: " + end.WhyVacant(end.Chain(c.ID))
	case p.keeps(owner) && p.whyNoService(owner.Node) == "":
		return "", ""
	case slices.ContainsFunc(c.Holders, takesOver):
		return api.ServiceFailover, "another node with a live copy takes over"
	case last.Vacant() || !alive(end.Node(last.Node)):
		return api.ServiceUnknown, whyIncomplete
	case p.whyNoService(last.Node) != "":
		return api.ServiceWaits, p.whyNoService(last.Node)
	}
	return api.ServiceRepair, "no node with a live copy runs a service that can own it"
}

// keeps reports whether the process that owns a chain outlives the change. One in maintenance hands over.
func (p *Plan) keeps(o *placement.Owner) bool {
	n := p.Start.Node(o.Node)
	return alive(n) && !n.Absent() && n.Incarnation == o.Incarnation
}

// whyNoService returns why the service of a node does not work at present, or "".
func (p *Plan) whyNoService(id placement.NodeID) string {
	switch n := p.Present.Node(id); {
	case n == nil: // the plan adds it
	case !alive(n):
		return fmt.Sprintf("node %s is %s", id, n.State)
	case n.Absent():
		return "node " + inMaintenance(id)
	case p.After.Down.On(n):
		return fmt.Sprintf("the service on node %s is not running", id)
	case n.Condition(placement.ConditionService) != nil:
		return fmt.Sprintf("the service on node %s fails its health check", id)
	}
	return ""
}

func alive(n *placement.Node) bool { return n != nil && n.State == placement.NodeAlive }

// inMaintenance is the fault of a node that counts as alive, but may have been stopped a moment ago.
func inMaintenance(id placement.NodeID) string { return string(id) + " is in maintenance" }
