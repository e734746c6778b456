package server

import (
	"context"
	"net/http"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

func (s *Server) addDrainRoutes() {
	const path = "/v1/nodes/{id}/drain"
	handle(s, route{method: http.MethodGet, path: path, id: "forecast-drain", summary: "What a drain would do, and which copies could not leave", kind: read}, s.forecastDrain)
	handle(s, route{method: http.MethodPost, path: path, id: "drain-node", summary: "Move all copies away", kind: write, body: api.DrainRequest{}}, s.drain)
	handle(s, route{method: http.MethodDelete, path: path, id: "cancel-drain", summary: "End a drain, leave the node cordoned", kind: write, body: api.Act{}}, s.cancelDrain)
}

func (s *Server) drain(ctx context.Context, in *nodeWrite) (*api.Node, error) {
	nid, err := nodeID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.DrainRequest
	if err := exchangeOf(ctx).decode(&body, true); err != nil {
		return nil, err
	}
	op := &fsm.SetEligibility{Node: nid, Eligibility: placement.Draining}
	if body.Deadline != nil {
		if op.Deadline = time.Duration(*body.Deadline); op.Deadline <= 0 || op.Deadline > placement.DurationMax {
			return nil, api.InvalidField("deadline", "deadline: %v is not within 0s..%v", op.Deadline, placement.DurationMax)
		}
	}
	return s.nodeAct(ctx, nid, body.Reason, op)
}

// cancelDrain leaves the node cordoned. It does nothing if the node is not draining, so it may be
// repeated.
func (s *Server) cancelDrain(ctx context.Context, in *nodeWrite) (*api.Node, error) {
	return s.cordonIf(ctx, in.ID, placement.Draining, placement.Drained, placement.DrainFailed)
}

// forecastDrain drains the node in a copy of the state. Only one forecast is computed at a time.
func (s *Server) forecastDrain(ctx context.Context, in *nodeRead) (*api.DrainForecast, error) {
	v, n, err := s.nodeOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	release, err := s.forecasting(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	var p whatif.DrainOutlook
	s.withScorer(ctx, v, func(in scheduler.Input) { p, err = whatif.Drain(v, in, n.ID, forecastMovesMax) })
	if err != nil {
		return nil, err //nolint:wrapcheck // a defect
	}
	stuck, members := addStuckMembers(renderStuck(&v.View, n.ID, p.Examples), &v.View, n.ID)
	for i := range stuck {
		if keeper := unsavedCopyInTheWay(v, placement.ChainID(stuck[i].Chain)); keeper != "" {
			stuck[i].Why += "; but once the drain has begun, it may replace the old copy on " + string(keeper)
		}
	}
	return &api.DrainForecast{
		Copies: p.Left, Bytes: v.Usage(n.ID).UsedBytes, More: p.More,
		Stuck: stuck, StuckAll: min(p.Stuck+members, p.Left),
		Warnings: unsavedWarnings(v, p.State),
	}, nil
}

// lostPrimary reports whether a database has had a primary, and has none.
func lostPrimary(v *placement.View, id placement.ChainID) bool {
	r := v.Replication(id)
	return r != nil && len(r.Members) > 0 && v.Owner(id).Vacant()
}

// addStuckMembers adds the copies on a node that cannot leave because their chain has no primary
// (docs/internals/rules.md#r1). It also returns how many of them were not listed before.
func addStuckMembers(stuck []api.StuckCopy, v *placement.View, node placement.NodeID) ([]api.StuckCopy, int) {
	added := 0
	v.OwnedOn("").Ascend("", func(id placement.ChainID, _ struct{}) bool {
		listed := func(c api.StuckCopy) bool { return c.Chain == string(id) }
		if !lostPrimary(v, id) || !v.Holds(node, id) || slices.ContainsFunc(stuck, listed) {
			return true
		}
		added++
		if len(stuck) < whatif.ChainsListed {
			stuck = append(stuck, api.StuckCopy{
				Chain: string(id), Why: "it has no primary to fill another copy", Help: "bring back its other members",
			})
		}
		return true
	})
	return stuck, added
}

// renderStuck returns the stuck copies of a node. A copy that an upload leaves out must be pulled again,
// and a draining node pulls nothing. So the copy is removed, although it has no replacement.
func renderStuck(v *placement.View, node placement.NodeID, stuck []scheduler.StuckCopy) []api.StuckCopy {
	ended := v.Node(node).Eligibility == placement.DrainFailed
	return list(stuck, func(s scheduler.StuckCopy) api.StuckCopy {
		out := api.StuckCopy{Chain: string(s.Chain), Why: s.Why, Help: s.Help}
		c := v.Chain(s.Chain)
		if c == nil || c.Holder(node) == nil { // it exists only in a forecast
			return out
		}
		stored := c.Spec.Acks == nil && v.Node(node).EmptyReady()
		if stored && !ended && v.Live(c, c.Holder(node)) && v.LiveCount(c) > v.Config.WriteCopiesFor(c.Spec) {
			out.Why += "; but an upload may remove it, and the chain then lacks a copy"
		}
		return out
	})
}

// drainOf returns the progress or the result of a node's drain. For other nodes it returns nil.
func (s *Server) drainOf(v *fsm.View, n *placement.Node) *api.Drain {
	switch n.Eligibility {
	case placement.Draining, placement.Drained, placement.DrainFailed:
	default:
		return nil
	}
	var p scheduler.DrainProgress
	s.withScorer(context.Background(), v, func(in scheduler.Input) { p = scheduler.ExamineDrain(in, n.ID) })
	out := &api.Drain{
		Left: p.Left, Moving: p.Moving, Stuck: renderStuck(&v.View, n.ID, p.Examples), StuckAll: p.Stuck,
		Total: n.Drain.Copies, Began: api.ClusterTime(n.Drain.Began), Deadline: api.ClusterTime(n.DrainDeadline),
	}
	s.addWaiting(out, v, n.ID)
	if n.Eligibility == placement.Draining {
		out.Estimate = estimate(v, n, &p)
	}
	return out
}

// copyWork is how many bytes could be copied in the time that an empty copy takes to move.
const copyWork = 1 << 20

// estimate returns how long the copies that are not stuck still need, if the drain continues as fast
// as until now, or nil if nothing has moved yet.
func estimate(v *fsm.View, n *placement.Node, p *scheduler.DrainProgress) *api.Seconds {
	work := func(copies int, bytes int64) float64 { return copyWork*float64(copies) + float64(bytes) }
	left := work(p.Left, v.Usage(n.ID).UsedBytes)
	done := work(n.Drain.Copies, n.Drain.Bytes) - left
	if n.Drain.Began == placement.Never || done <= 0 || p.Left == p.Stuck {
		return nil
	}
	left *= float64(p.Left-p.Stuck) / float64(p.Left)
	return new(api.Seconds(float64(v.Now.Sub(n.Drain.Began)) * left / done))
}
