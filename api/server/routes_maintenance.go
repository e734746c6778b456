package server

import (
	"context"
	"errors"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/outage"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/placement"
)

// canStopRoute is the id of the route can-stop.
const canStopRoute = "can-stop-node"

// canStopRead has the parameters of can-stop.
type canStopRead struct {
	IDParam
	ReadParams
	With string `query:"with" doc:"other nodes that would stop at the same time, separated by commas"`
}

func (s *Server) getCanStop(ctx context.Context, in *canStopRead) (*api.CanStop, error) {
	v, n, err := s.nodeOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	names := []string{in.ID}
	for _, with := range exchangeOf(ctx).r.URL.Query()["with"] { // it may be repeated
		names = append(names, strings.Split(with, ",")...)
	}
	nodes, err := members(v, "with", names)
	if err != nil {
		return nil, err
	}
	var check placement.StopCheck
	var notes []string
	if status := s.cfg.Leadership.Status(); status.Leader == nil {
		check = canStop(v, n.ID, &status)
	} else {
		stop := s.stopOf(v, s.askVoters(ctx, &status), nodes...)
		check = stop.Check()
		notes, err = stop.Notes(s.playBriefly(ctx, v))
		if err != nil {
			return nil, err //nolint:wrapcheck // a defect
		}
	}
	return &api.CanStop{
		OK: check.OK(), VotersLeft: check.VotersLeft, Notes: notes,
		Blockers: list(check.Blockers, renderStopBlocker), BlockersTotal: check.Blocked,
		ReadOnly: list(check.ReadOnly, renderStopBlocker), ReadOnlyTotal: check.ReadOnlys,
	}, nil
}

// stopOf returns the stop of some members, with all that this node knows besides its state.
func (s *Server) stopOf(v *fsm.View, voters outage.Voters, nodes ...placement.NodeID) *outage.Stop {
	stop := &outage.Stop{View: &v.View, Nodes: nodes, Voters: voters, Down: s.serviceDown}
	s.eachAcked(v, func(c *status.Chain) { stop.Databases = append(stop.Databases, c) })
	return stop
}

// canStop checks whether the state allows a node to be stopped, so every node gives the same answer. Without
// a leader it does not: the state is old then, and may list dead nodes as alive.
func canStop(v *fsm.View, node placement.NodeID, status *Status) placement.StopCheck {
	if status.Leader == nil {
		blocker := placement.StopBlocker{Code: placement.NoQuorum, Text: whyBlind(status)}
		return placement.StopCheck{Blocked: 1, Blockers: []placement.StopBlocker{blocker}}
	}
	return v.CanStopService(node, status.Voters, nil)
}

// whyBlind is the answer of a node without a leader about the quorum.
func whyBlind(status *Status) string {
	return "node " + string(status.Node) +
		" knows no leader, so it cannot tell which nodes and copies would be left"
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
	if length <= 0 || length > placement.DurationMax {
		return nil, api.InvalidField("for", "for: %v is not above 0s and at most %v", length, placement.DurationMax)
	}
	if err := s.requireLevel(feature.Maintenance, "maintenance"); err != nil {
		return nil, err
	}
	voters := s.askVoters(ctx, new(s.cfg.Leadership.Status()))
	select {
	case s.stopping <- struct{}{}:
		defer func() { <-s.stopping }()
	case <-ctx.Done():
		return nil, api.NewProblem(api.Overloaded, "another maintenance is being started: retry in a moment")
	}
	if err := s.checkStop(ctx, nid, voters); err != nil {
		return nil, err
	}
	op := &fsm.StartMaintenance{Node: nid, For: length, Voters: voters.All}
	node, err := s.nodeAct(ctx, nid, body.Reason, op)
	var p *api.Problem
	if errors.As(err, &p) && p.Code == api.CannotStop {
		check := s.cfg.State.View().CanStop(nid, voters.All)
		p.Blockers = list(check.Blockers, renderStopBlocker)
	}
	return node, err
}

// checkStop refuses a maintenance unless the node may stop. The state machine checks again, but knows
// nothing of services, or of voters and replicas that lag.
func (s *Server) checkStop(ctx context.Context, node placement.NodeID, voters outage.Voters) error {
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil || v.Answered(exchangeOf(ctx).request.Key) {
		return err
	}
	if n := v.Node(node); n == nil || n.State == placement.NodeLeft {
		return nil // the state machine refuses it
	}
	check := s.stopOf(v, voters, node).Check()
	if check.OK() {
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
	release, err := s.nodeTurn(ctx, nid)
	if err != nil {
		return nil, err
	}
	defer release()
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil {
		return nil, err
	}
	n := v.Node(nid)
	switch {
	case n == nil:
		return nil, unknownNode(nid)
	case n.Absent():
		return s.nodeActInTurn(ctx, nid, reason, &fsm.EndMaintenance{Node: nid})
	case n.Eligibility == placement.Maintenance: // an older build began it
		return s.nodeActInTurn(ctx, nid, reason, &fsm.SetEligibility{Node: nid, Eligibility: placement.Eligible})
	}
	s.stamp(exchangeOf(ctx), v)
	return new(s.node(v, n)), nil
}
