package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Inputs of the node routes.
type (
	nodesRead struct {
		ReadParams
		PageParams
	}
	nodeRead struct {
		IDParam
		ReadParams
	}
	nodeWrite struct {
		IDParam
		WriteParams
	}
)

// Telemetry returns the latest samples of all nodes.
type Telemetry interface {
	Facts() placement.Facts
}

// node returns a node as known to this server.
func (s *Server) node(v *fsm.View, n *placement.Node) api.Node {
	status := s.cfg.Leadership.Status()
	return s.renderNode(v, n, &status, s.facts(), s.heard())
}

func (s *Server) facts() placement.Facts {
	if s.cfg.Telemetry == nil {
		return placement.Facts{}
	}
	return s.cfg.Telemetry.Facts()
}

func (s *Server) addNodeRoutes() {
	handle(s, route{method: http.MethodGet, path: "/v1/nodes", id: "list-nodes", summary: "List nodes", kind: read}, s.getNodes)
	handle(s, route{method: http.MethodGet, path: "/v1/nodes/{id}", id: "get-node", summary: "Show a node", kind: read}, s.getNode)
	handle(s, route{method: http.MethodGet, path: "/v1/nodes/{id}/explain", id: "explain-node", summary: "Why a node gets copies or not, and keeps those that it has or not", kind: leaderOnly}, s.explainNode)
	act := func(tail, id, summary string, body any, h func(context.Context, *nodeWrite) (*api.Node, error)) {
		handle(s, route{method: http.MethodPost, path: "/v1/nodes/{id}/" + tail, id: id, summary: summary, kind: write, body: body}, h)
	}
	act("cordon", "cordon-node", "Prevent new copies on a node", api.Act{}, s.cordon)
	act("uncordon", "uncordon-node", "Make a node eligible again", api.Act{}, s.uncordon)
	act("weight", "weigh-node", "Make a node less attractive than others", api.WeightRequest{}, s.setWeight)
	handle(s, route{
		method: http.MethodGet, path: "/v1/nodes/{id}/can-stop", id: canStopRoute,
		summary: "Whether a node may be stopped for a while", kind: read,
	}, s.getCanStop)
	act("maintenance", "maintain-node", "Begin a planned absence, if the node may be stopped", api.MaintenanceRequest{}, s.startMaintenance)
	handle(s, route{method: http.MethodDelete, path: "/v1/nodes/{id}/maintenance", id: "end-maintenance", summary: "End a planned absence", kind: write, body: api.Act{}}, s.endMaintenance)
	handle(s, route{method: http.MethodDelete, path: "/v1/nodes/{id}", id: "remove-node", summary: "Remove a node that is drained, is dead or has left", kind: write, body: api.NodeRemoval{}}, s.removeNode)
}

func (s *Server) getNodes(ctx context.Context, in *nodesRead) (*api.NodeList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	status, facts, heard := s.cfg.Leadership.Status(), s.facts(), s.heard()
	out := &api.NodeList{Nodes: []api.Node{}}
	v.Nodes.Ascend(placement.NodeID(firstAfter("", in.After)), func(_ placement.NodeID, n *placement.Node) bool {
		if len(out.Nodes) == limit {
			out.Next = api.NullString(out.Nodes[limit-1].ID)
			return false
		}
		out.Nodes = append(out.Nodes, s.renderNode(v, n, &status, facts, heard))
		return true
	})
	return out, nil
}

func (s *Server) getNode(ctx context.Context, in *nodeRead) (*api.Node, error) {
	v, n, err := s.nodeOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	out := s.node(v, n)
	out.Behind = s.whyBehind(v, n)
	return &out, nil
}

// nodeAct commits an operation and returns the changed node.
func (s *Server) nodeAct(ctx context.Context, id placement.NodeID, reason api.NullString, op fsm.Body) (*api.Node, error) {
	release, err := s.nodeTurn(ctx, id)
	if err != nil {
		return nil, err
	}
	defer release()
	return s.nodeActInTurn(ctx, id, reason, op)
}

// nodeTurn keeps other requests from changing a node, so that none comes between a look at the node
// and the operation that depends on it.
func (s *Server) nodeTurn(ctx context.Context, id placement.NodeID) (release func(), err error) {
	return s.turns.take(ctx, "/v1/nodes/"+string(id))
}

// nodeActInTurn is nodeAct for a caller that has the node's turn.
func (s *Server) nodeActInTurn(ctx context.Context, id placement.NodeID, reason api.NullString, op fsm.Body) (
	*api.Node, error,
) {
	text, err := exchangeOf(ctx).reasonOf(reason)
	if err != nil {
		return nil, err
	}
	if _, err := s.propose(ctx, text, op); err != nil {
		return nil, err
	}
	v := s.cfg.State.View()
	n := v.Node(id)
	if n == nil {
		return nil, unknownNode(id)
	}
	return new(s.node(v, n)), nil
}

// setEligibility handles requests whose body has only a reason.
func (s *Server) setEligibility(ctx context.Context, id string, to placement.Eligibility) (*api.Node, error) {
	nid, err := nodeID("id", id)
	if err != nil {
		return nil, err
	}
	var body api.Act
	if err := exchangeOf(ctx).decode(&body, true); err != nil {
		return nil, err
	}
	return s.nodeAct(ctx, nid, body.Reason, &fsm.SetEligibility{Node: nid, Eligibility: to})
}

func (s *Server) cordon(ctx context.Context, in *nodeWrite) (*api.Node, error) {
	return s.setEligibility(ctx, in.ID, placement.Cordoned)
}

func (s *Server) uncordon(ctx context.Context, in *nodeWrite) (*api.Node, error) {
	return s.setEligibility(ctx, in.ID, placement.Eligible)
}

func (s *Server) setWeight(ctx context.Context, in *nodeWrite) (*api.Node, error) {
	nid, err := nodeID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.WeightRequest
	if err := exchangeOf(ctx).decode(&body, false); err != nil {
		return nil, err
	}
	if body.Weight == nil || *body.Weight < 0 || *body.Weight > 1 {
		return nil, api.InvalidField("weight", "weight: use a number from 0 to 1")
	}
	weight, _ := placement.ScoreOf(*body.Weight)
	return s.nodeAct(ctx, nid, body.Reason, &fsm.SetWeight{Node: nid, Weight: weight})
}

// cordonIf cordons a node if it has one of these eligibilities, and else only returns it.
func (s *Server) cordonIf(ctx context.Context, id string, when ...placement.Eligibility) (*api.Node, error) {
	nid, err := nodeID("id", id)
	if err != nil {
		return nil, err
	}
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
	if n == nil {
		return nil, unknownNode(nid)
	}
	if slices.Contains(when, n.Eligibility) {
		var body api.Act
		if err := exchangeOf(ctx).decode(&body, true); err != nil {
			return nil, err
		}
		return s.nodeActInTurn(ctx, nid, body.Reason, &fsm.SetEligibility{Node: nid, Eligibility: placement.Cordoned})
	}
	s.stamp(exchangeOf(ctx), v)
	return new(s.node(v, n)), nil
}

func (s *Server) removeNode(ctx context.Context, in *nodeWrite) (*api.Done, error) {
	x := exchangeOf(ctx)
	nid, err := nodeID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.NodeRemoval
	if err := x.decode(&body, true); err != nil {
		return nil, err
	}
	reason, err := x.lossReason(body.Reason, body.AllowDataLoss)
	if err != nil {
		return nil, err
	}
	if err := s.checkRemoval(ctx, nid, body.AllowDataLoss); err != nil {
		return nil, err
	}
	if err := s.takeVote(ctx, nid); err != nil {
		return nil, err
	}
	warning := s.warnOfNode(nid)
	done, err := s.commit(ctx, reason, &fsm.RemoveNode{Node: nid, AllowDataLoss: body.AllowDataLoss})
	if err == nil {
		done.Warning = warning
	}
	return done, err
}

// takeVote takes the vote of a running node that is about to be removed, so that the cluster does not
// depend on it when it ends.
func (s *Server) takeVote(ctx context.Context, id placement.NodeID) error {
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil || s.cfg.TakeVote == nil || v.Answered(exchangeOf(ctx).request.Key) {
		return err
	}
	if n := v.Node(id); n != nil && v.RemovableRunning(n) {
		return s.cfg.TakeVote(ctx, n)
	}
	return nil
}
