package server

import (
	"fmt"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// planDrainsMax is for how many drains a plan says why they are stuck. Each may take 100 ms.
const planDrainsMax = 10

// renderPlan adds a forecast to out. v and before describe the present state.
func renderPlan(out *api.Plan, v *fsm.View, before *whatif.Findings, f *whatif.Forecast) {
	out.Stopped, out.Moves, out.Time, out.OwnerChanges = api.NullString(f.Stopped), f.Moves, api.Seconds(f.Took), f.OwnerChanges
	out.Away, out.Returning = texts(f.Away), texts(f.Returning)
	if f.Paused > 0 {
		out.RepairPause = new(api.Seconds(f.Paused))
	}
	out.Causes = list(f.Groups, func(g whatif.Group) api.PlanCause {
		out.Bytes += g.Bytes
		return api.PlanCause{Cause: string(g.Cause), Moves: g.Moves, Bytes: g.Bytes, Done: api.Seconds(g.Done), First: list(g.Examples, renderForecastMove)}
	})
	end := f.After.View
	out.Drains = []api.PlanDrain{}
	end.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		node := api.PlanNode{
			ID: string(id), Zone: api.NullString(n.Zone), Rack: api.NullString(n.Rack),
			CapacityBytes: n.CapacityBytes, Resources: n.Resources.Map(), After: planUsage(end, n),
		}
		if was := v.Node(id); was != nil {
			node.Before = new(planUsage(&v.View, was))
		}
		out.Nodes = append(out.Nodes, node)
		if u := end.Usage(id); n.Draining() || n.Eligibility == placement.DrainFailed {
			d := api.PlanDrain{Node: string(id), Left: u.Pulling + u.Ready + u.Dropping, Stuck: []api.StuckCopy{}}
			if len(out.Drains) < planDrainsMax {
				d.Stuck = renderStuck(end, id, scheduler.ExamineDrain(f.After, id).Examples)
				d.Stuck, _ = addStuckMembers(d.Stuck, end, id)
			}
			out.Drains = append(out.Drains, d)
		}
		return true
	})
	renderFindings(out, end, before)
}

func renderForecastMove(d placement.Decision) api.ForecastMove {
	return api.ForecastMove{Chain: string(d.Chain), From: api.NullString(d.From), To: api.NullString(d.To)}
}

func planUsage(v *placement.View, n *placement.Node) api.PlanUsage {
	out := api.PlanUsage{State: string(n.State), Eligibility: string(n.Eligibility), Weight: n.Weight.Float()}
	if n.State != placement.NodeAlive && !n.Absent() {
		return out
	}
	u := v.Usage(n.ID)
	out.Copies, out.Bytes, out.Load = u.Ready, u.UsedBytes, placement.Score(v.Weight(n.ID)).Float()
	out.Uses, out.Owned = v.Used(n.ID).Map(), v.OwnedOn(n.ID).Len()
	if n.CapacityBytes > 0 {
		out.Fill = new(float64(u.UsedBytes) / float64(n.CapacityBytes))
	}
	return out
}

// renderFindings adds the problems of the chains in the last state of a forecast.
func renderFindings(out *api.Plan, v *placement.View, before *whatif.Findings) {
	after, domains := whatif.Survey(v), v.Domains()
	render := func(was, is whatif.Finding, why func(*placement.Chain) string) api.PlanChains {
		return api.PlanChains{Before: was.Count, After: is.Count, First: list(is.First, func(c *placement.Chain) api.PlanChain {
			return api.PlanChain{Chain: string(c.ID), Why: why(c)}
		})}
	}
	spread := func(c *placement.Chain) string {
		e := domains.ExposureOf(v, c)
		where := fmt.Sprintf("zone %q", e.Zone)
		if e.Domain == placement.IsolateRack {
			where = fmt.Sprintf("rack %q of %s", e.Rack, where)
		}
		text := fmt.Sprintf("%d copies are in %s, which should have at most %d", e.Copies, where, e.Allowed)
		if e.Risk == placement.RiskExposed {
			text = "all copies are in " + where
		}
		if h := domains.WhyExposed(v, c, e); h.Code != "waiting" { // at rest, no move does
			text += "; " + h.Why
		}
		return text
	}
	out.Unavailable = render(before.Unavailable, after.Unavailable, whyUnavailable)
	out.Misplaced = render(before.Misplaced, after.Misplaced, func(c *placement.Chain) string { return whatif.Misplaced(v, c) })
	out.Exposed, out.Crowded = render(before.Exposed, after.Exposed, spread), render(before.Crowded, after.Crowded, spread)
	out.Short = render(before.Short, after.Short, func(c *placement.Chain) string {
		text := fmt.Sprintf("%d of %d copies are live", v.LiveCount(c), c.Spec.Desired)
		if lostPrimary(v, c.ID) {
			text += ", and there is no primary to fill another"
		}
		return text
	})
	for i, c := range after.Short.First {
		if !out.NoQuorum && !lostPrimary(v, c.ID) {
			out.Short.First[i].Obstacles = list(v.WhyUnplaceable(c), renderObstacle)
		}
	}
}

func whyUnavailable(c *placement.Chain) string {
	if len(c.Holders) == 0 {
		return "no node has a copy"
	}
	return "its only copies are on " + strings.Join(list(c.Holders, func(h placement.Holder) string { return string(h.Node) }), ", ")
}
