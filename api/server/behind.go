package server

import (
	"context"
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/outage"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// askVoters returns the voters, and which of them are late. The leader asks them, which takes about a second
// if one is. Another node goes by what the leader has last told it.
func (s *Server) askVoters(ctx context.Context, status *Status) outage.Voters {
	if !status.IsLeader || s.cfg.LateVoters == nil {
		voters := votersOf(status, s.catchingUp())
		if status.Behind != "" {
			voters.Late = append(voters.Late, status.Node)
		}
		return voters
	}
	ctx, cancel := context.WithTimeout(ctx, exchangeOf(ctx).timeout/2)
	defer cancel()
	return outage.Voters{All: status.Voters, Late: s.cfg.LateVoters(ctx)}
}

func votersOf(status *Status, behind []api.CatchUp) outage.Voters {
	late := list(behind, func(c api.CatchUp) placement.NodeID { return placement.NodeID(c.Node) })
	return outage.Voters{All: status.Voters, Late: late}
}

// blockForLateVoters marks the voters of an overview that may not stop while others are catching up.
func blockForLateVoters(out *api.Overview, v *fsm.View, status *Status) {
	if len(out.Status.CatchingUp) == 0 {
		return
	}
	voters := votersOf(status, out.Status.CatchingUp)
	out.Nodes = slices.Clone(out.Nodes)
	for i := range out.Nodes {
		n := &out.Nodes[i]
		if _, why := voters.WithoutStopped(&v.View, placement.NodeID(n.ID)); n.CanStop && why != "" {
			n.CanStop = false
			n.Blocker = api.NullString(why)
		}
	}
}

// whyBehind returns what a live node has yet to catch up with, or "".
func (s *Server) whyBehind(v *fsm.View, n *placement.Node) (why string) {
	if n.State != placement.NodeAlive {
		return ""
	}
	if slices.ContainsFunc(s.catchingUp(), func(c api.CatchUp) bool { return c.Node == string(n.ID) }) {
		return "its log is behind the leader's"
	}
	if !n.HasAdapter() {
		return ""
	}
	s.eachAcked(v, func(c *status.Chain) {
		if fault := c.WhyUnfit(n.ID); why == "" && fault != "" && c.Wanted(n.ID) {
			why = fmt.Sprintf("in chain %s, %s", c.ID, fault)
		}
	})
	return why
}
