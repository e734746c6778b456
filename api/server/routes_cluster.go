package server

import (
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

func (s *Server) addClusterRoutes() {
	handle(s, route{method: http.MethodGet, path: "/v1/status", id: "get-status", summary: "The cluster as known to the answering node", kind: read, stale: true}, s.getStatus)
	act := func(path, id, summary string, body any, h func(context.Context, *WriteParams) (*api.Done, error)) {
		handle(s, route{method: http.MethodPost, path: path, id: id, summary: summary, kind: write, body: body}, h)
	}
	act("/v1/freeze", "freeze", "Prevent new moves", api.FreezeRequest{}, s.freeze)
	act("/v1/thaw", "thaw", "End a freeze", api.Act{}, s.act(&fsm.Thaw{}))
	act("/v1/repair/resume", "resume-repair", "End a repair pause", api.Act{}, s.act(&fsm.ResumeRepair{}))
	act("/v1/snapshot/release", "release-snapshot", "End the restore guard", api.Act{}, s.act(&fsm.ReleaseGuard{}))
}

// act returns a handler that commits a fixed operation.
func (s *Server) act(op fsm.Body) func(context.Context, *WriteParams) (*api.Done, error) {
	return func(ctx context.Context, _ *WriteParams) (*api.Done, error) {
		x := exchangeOf(ctx)
		var body api.Act
		reason, err := x.decodeWithReason(&body, &body.Reason, true)
		if err != nil {
			return nil, err
		}
		return s.commit(ctx, reason, op)
	}
}

func (s *Server) freeze(ctx context.Context, _ *WriteParams) (*api.Done, error) {
	x := exchangeOf(ctx)
	var body api.FreezeRequest
	reason, err := x.decodeWithReason(&body, &body.Reason, true)
	if err != nil {
		return nil, err
	}
	op := &fsm.SetFreeze{}
	if body.For != nil {
		if op.For = time.Duration(*body.For); op.For <= 0 || op.For > placement.DurationMax {
			return nil, api.InvalidField("for", "for: %v is not within 0s..%v", op.For, placement.DurationMax)
		}
	}
	return s.commit(ctx, reason, op)
}

// getStatus answers from this node's own state by default, so that it works without a leader.
func (s *Server) getStatus(ctx context.Context, _ *ReadParams) (*api.ClusterStatus, error) {
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	if len(s.health.WithAcks(v)) > 0 && !exchangeOf(ctx).forwarded {
		s.askLeader(ctx)
	}
	out := s.status(v)
	out.Balance = s.balance(ctx, v)
	return out, nil
}

// status returns the state of the cluster as this node knows it.
func (s *Server) status(v *fsm.View) *api.ClusterStatus {
	out := s.bareStatus(v)
	setReplication(out, s.replicationStatus(v, s.overviews.replication.Load()))
	out.Findings = findings.Of(s.findingsInput(v, out))
	return out
}

// bareStatus returns the status without its findings.
func (s *Server) bareStatus(v *fsm.View) *api.ClusterStatus {
	status := s.cfg.Leadership.Status()
	out := &api.ClusterStatus{
		Cluster: api.Cluster{ID: v.ClusterID, Name: v.ClusterName, Lineage: v.Lineage, FeatureLevel: v.FeatureLevel},
		Node:    string(status.Node), Version: s.cfg.Version, Term: status.Term, Index: v.Index,
		Revision: uint64(v.Revision), ClusterTime: api.ClusterTime(v.Now), LeaderTime: s.leaderTime(), Nodes: countNodes(v),
		Voters: texts(status.Voters), Chains: s.health.Counts(v), Pools: s.countPools(v),
		MovesOpen: v.OpenMoves.Total, Orphans: v.OrphanCount(),
	}
	out.Owned, out.Recovery, out.State = s.countOwned(v, out.Pools), recoveryOf(v), renderSize(v)
	out.SpentBudgets, out.StuckMoves, out.Unplaceable = spentBudgets(v), s.stuckMoves(v), s.whyUnplaceable(v, out.Chains.Unplaceable)
	out.Unplaced = s.whyUnplaced(v)
	out.Exposure = s.health.Exposed(v)
	out.Now = api.ClusterTime(s.now(v))
	out.Scorers = s.scorers()
	out.ScorerFaults = s.scorerFaults()
	out.LastHour = s.lastHour(v)
	out.Stale = s.staleness(v, &status)
	out.Replicas, out.OverCapacity = s.replicas(), overCapacity(v)
	out.CatchingUp = s.catchingUp()
	if l := status.Leader; l != nil {
		out.Leader, out.Quorum = &api.Leader{Node: string(l.Node), HTTP: l.HTTP}, true
	} else {
		out.Gossip = s.gossip(v, status.Voters)
		out.Join = s.joinStatus()
	}
	if f := v.Freeze; f != nil {
		out.Freeze = &api.Freeze{Reason: f.Reason, Actor: f.Actor, Since: api.ClusterTime(f.Since), Until: api.ClusterTime(f.Until)}
	}
	if p := v.RepairPause; p != nil {
		out.RepairPause = &api.RepairPause{Since: api.ClusterTime(p.Since), Until: api.ClusterTime(p.Until), Nodes: texts(p.Nodes)}
	}
	if v.RestoreGuard != nil {
		out.RestoreGuard = &api.Guard{Missing: texts(v.RestoreGuard)}
	}
	if h := v.Heartbeat; h.Timeout > 0 {
		out.Heartbeat = &api.Heartbeat{Timeout: api.Duration(h.Timeout), Reason: h.Reason, Since: api.ClusterTime(h.Since)}
	}
	return out
}

func (s *Server) leaderTime() api.ClusterTime {
	if s.cfg.LeaderTime == nil {
		return 0
	}
	return api.ClusterTime(s.cfg.LeaderTime())
}

func (s *Server) scorers() map[string]string {
	if s.cfg.Scorers == nil {
		return nil
	}
	names := map[string]string{}
	for node, name := range s.cfg.Scorers() {
		names[string(node)] = name
	}
	return names
}

func (s *Server) replicas() *api.Replicas {
	if s.cfg.Replicas == nil {
		return nil
	}
	return s.cfg.Replicas()
}

func (s *Server) catchingUp() []api.CatchUp {
	if s.cfg.CatchingUp == nil {
		return nil
	}
	return s.cfg.CatchingUp()
}

func countNodes(v *fsm.View) (out api.NodeCounts) {
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		switch n.State {
		case placement.NodeAlive:
			out.Alive++
			if n.NoSpace {
				out.Full++
			}
		case placement.NodeSuspect:
			out.Suspect++
		case placement.NodeSick:
			out.Sick++
		case placement.NodeDead:
			out.Dead++
		case placement.NodeLeft:
		}
		return true
	})
	return out
}
