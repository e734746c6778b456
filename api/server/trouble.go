package server

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The functions of this file answer "why is nothing happening?" for the status.

// spentBudgets returns the limits of the cluster that make moves wait.
func spentBudgets(v *fsm.View) []string {
	spent := []string{}
	for _, cause := range []placement.Cause{placement.CauseRepair, placement.CauseDrain, placement.CauseBalance} {
		verdict := v.Budget(cause, "", "") // no node, so only the limits of the cluster count
		if verdict.Code == placement.BudgetCluster && !slices.Contains(spent, verdict.Detail) {
			spent = append(spent, verdict.Detail)
		}
	}
	return spent
}

// A move is stuck after stuckAfter without progress. The status lists the first stuckMax.
const (
	stuckAfter = time.Minute
	stuckMax   = 100
)

// stuckMoves returns the open moves that make no progress, the oldest first.
func (s *Server) stuckMoves(v *fsm.View) []api.StuckMove {
	stuck := []api.StuckMove{}
	for _, id := range s.health.Moving(v) {
		c := v.Chain(id)
		if c == nil {
			continue // deleted in a later view
		}
		for i := range c.Moves {
			m := &c.Moves[i]
			if since := lastProgress(v, c, m); s.now(v).Sub(since) >= stuckAfter {
				stuck = append(stuck, api.StuckMove{Move: renderMove(id, m), Since: api.ClusterTime(since)})
			}
		}
	}
	slices.SortStableFunc(stuck, func(a, b api.StuckMove) int { return cmp.Compare(a.Since, b.Since) })
	return stuck[:min(len(stuck), stuckMax)]
}

// lastProgress returns when a move began its phase or, while bytes are copied, when the last
// ones arrived: the deadline restarts then (docs/internals/rules.md#s8).
func lastProgress(v *fsm.View, c *placement.Chain, m *placement.Move) placement.Time {
	node := m.To
	if m.Phase == placement.MoveDropping {
		node = m.From
	}
	since := m.Opened
	// While a copy waits for a discard, each inventory resets its holder's Since. That is no progress.
	isReplacing := m.Phase == placement.MovePulling && len(v.ReplacedCopies(node, c.ID)) > 0
	if h := c.Holder(node); h != nil && !isReplacing {
		since = max(since, h.Since)
	}
	if m.Deadline != placement.Never {
		since = max(since, m.Deadline.Add(-v.Config.MoveDeadline))
	}
	return since
}

// whyUnplaceable returns the most common obstacles of unplaceable chains. all is their
// number.
func (s *Server) whyUnplaceable(v *fsm.View, all int) []api.WhyNowhere {
	if all == 0 {
		return []api.WhyNowhere{}
	}
	return whyNowhere(v, s.health.Lacking(v),
		func(c *placement.Chain) bool { return v.HealthOf(c) == placement.HealthUnplaceable })
}

// whyUnplaced returns the most common obstacles of new chains whose first copy no node can take.
func (s *Server) whyUnplaced(v *fsm.View) []api.WhyNowhere {
	return whyNowhere(v, s.health.Unplaced(v), v.Hopeless)
}

// whyNowhere groups the first chainindex.ExplainedMax of the chains that are stuck by their most common obstacle.
func whyNowhere(v *fsm.View, ids []placement.ChainID, stuck func(*placement.Chain) bool) []api.WhyNowhere {
	reasons := []api.WhyNowhere{}
	left := chainindex.ExplainedMax
	for _, id := range ids {
		c := v.Chain(id)
		if left == 0 || c == nil || !stuck(c) {
			continue
		}
		left--
		why := "no other node exists"
		if obstacles := v.WhyUnplaceable(c); len(obstacles) > 0 {
			why = obstacles[0].Why
		}
		if i := slices.IndexFunc(reasons, func(r api.WhyNowhere) bool { return r.Why == why }); i >= 0 {
			reasons[i].Chains++
		} else {
			reasons = append(reasons, api.WhyNowhere{Chains: 1, Example: string(id), Why: why})
		}
	}
	slices.SortStableFunc(reasons, func(a, b api.WhyNowhere) int { return cmp.Compare(b.Chains, a.Chains) })
	return reasons
}

// heard returns the nodes that this node hears by gossip, or nil if that does not matter,
// because there is a leader, or is unknown.
func (s *Server) heard() map[placement.NodeID]bool {
	if s.cfg.Heard == nil || s.cfg.Leadership.Status().Leader != nil {
		return nil
	}
	alive := map[placement.NodeID]bool{}
	for _, id := range s.cfg.Heard() {
		alive[id] = true
	}
	return alive
}

// gossip says which members answer now, or returns nil if that is unknown.
func (s *Server) gossip(v *fsm.View, voters []placement.NodeID) *api.Gossip {
	alive := s.heard()
	if alive == nil {
		return nil
	}
	out := &api.Gossip{Alive: []string{}, Silent: []string{}}
	add := func(id placement.NodeID, n *placement.Node) bool {
		switch {
		case alive[id]:
			out.Alive = append(out.Alive, string(id))
		case n.State != placement.NodeLeft:
			out.Silent = append(out.Silent, string(id))
		}
		return true
	}
	v.Nodes.Ascend("", add)
	for _, id := range voters {
		if id != "" && v.Node(id) == nil { // after a start, the state is behind the log until there is a leader
			add(id, &placement.Node{})
		}
	}
	return out
}
