package server

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// maintenanceLevel is the feature level from which maintenance is a planned absence.
const maintenanceLevel = 3

func (s *Server) getCanStop(ctx context.Context, in *nodeRead) (*api.CanStop, error) {
	v, n, err := s.nodeOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	check := canStop(v, n.ID, new(s.cfg.Leadership.Status()), s.serviceDown)
	s.checkMembers(&check, v, n.ID)
	return &api.CanStop{
		OK: check.OK(), VotersLeft: check.VotersLeft,
		Blockers: list(check.Blockers, renderStopBlocker), BlockersTotal: check.Blocked,
		ReadOnly: list(check.ReadOnly, renderStopBlocker), ReadOnlyTotal: check.ReadOnlys,
	}, nil
}

// canStop checks whether a node may be stopped. Without a leader it may not: the state is old then, and
// may list dead nodes as alive.
func canStop(v *fsm.View, node placement.NodeID, status *Status, down placement.ServiceDown) placement.StopCheck {
	if status.Leader == nil {
		text := "node " + string(status.Node) + " knows no leader, so it cannot tell which nodes and copies would be left"
		return placement.StopCheck{Blocked: 1, Blockers: []placement.StopBlocker{{Code: placement.NoQuorum, Text: text}}}
	}
	return v.CanStopService(node, status.Voters, down)
}

func renderStopBlocker(b placement.StopBlocker) api.StopBlocker {
	return api.StopBlocker{Code: api.Code(b.Code), Chain: api.NullString(b.Chain), Text: b.Text}
}

func renderMaintenance(n *placement.Node) *api.Maintenance {
	if !n.Absent() {
		return nil
	}
	return &api.Maintenance{Until: api.ClusterTime(n.Absence.Until), Reason: api.NullString(n.Absence.Reason)}
}

func (s *Server) startMaintenance(ctx context.Context, in *nodeWrite) (*api.Node, error) {
	nid, err := nodeID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.MaintenanceRequest
	if err := exchangeOf(ctx).decode(&body, true); err != nil {
		return nil, err
	}
	if body.End && body.For != nil {
		return nil, api.InvalidField("for", "for: a maintenance that ends has no length; give either for or end")
	}
	if body.End {
		return s.leaveMaintenance(ctx, nid, body.Reason)
	}
	length := api.MaintenanceDefault
	if body.For != nil {
		length = time.Duration(*body.For)
	}
	if err := s.requireLevel(maintenanceLevel, "maintenance"); err != nil {
		return nil, err
	}
	voters := s.cfg.Leadership.Status().Voters
	if err := s.checkSuccessors(ctx, nid, voters); err != nil {
		return nil, err
	}
	node, err := s.nodeAct(ctx, nid, body.Reason, &fsm.StartMaintenance{Node: nid, For: length, Voters: voters})
	var p *api.Problem
	if errors.As(err, &p) && p.Code == api.CannotStop {
		check := s.cfg.State.View().CanStop(nid, voters)
		p.Blockers = list(check.Blockers, renderStopBlocker)
	}
	return node, err
}

// checkSuccessors refuses a maintenance that would leave chains without an owner, or without enough
// replicas. The state machine checks everything else.
func (s *Server) checkSuccessors(ctx context.Context, node placement.NodeID, voters []placement.NodeID) error {
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil || v.Answered(exchangeOf(ctx).request.Key) {
		return err
	}
	check := v.CanStopService(node, voters, s.serviceDown)
	s.checkMembers(&check, v, node)
	if check.OK() || check.Blockers[0].Code != placement.NoOwner && api.Code(check.Blockers[0].Code) != api.ReplicaNeeded {
		return nil
	}
	p := api.NewProblem(api.CannotStop, "%s", check.Verdict(node).Detail)
	p.Blockers = list(check.Blockers, renderStopBlocker)
	return p
}

func (s *Server) endMaintenance(ctx context.Context, in *nodeWrite) (*api.Node, error) {
	nid, err := nodeID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.Act
	if err := exchangeOf(ctx).decode(&body, true); err != nil {
		return nil, err
	}
	return s.leaveMaintenance(ctx, nid, body.Reason)
}

// leaveMaintenance does nothing if the node is not in maintenance, so it may be repeated.
func (s *Server) leaveMaintenance(ctx context.Context, nid placement.NodeID, reason api.NullString) (*api.Node, error) {
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil {
		return nil, err
	}
	n := v.Node(nid)
	switch {
	case n == nil:
		return nil, unknownNode(nid)
	case n.Absent():
		return s.nodeAct(ctx, nid, reason, &fsm.EndMaintenance{Node: nid})
	case n.Eligibility == placement.Maintenance: // an older build began it
		return s.nodeAct(ctx, nid, reason, &fsm.SetEligibility{Node: nid, Eligibility: placement.Eligible})
	}
	s.stamp(exchangeOf(ctx), v)
	return new(s.node(v, n)), nil
}
