package server

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"encoding/json"
	"net/http"
	"runtime"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/outage"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

const (
	planMovesMax = limits.PlanMoves
	planQueueMax = time.Second // how long a plan waits for its turn

	stopForecastMax = 2 * time.Second // how long can-stop may forecast the pools
)

// plansMax returns how many plans may be computed at once. Each takes a processor, and up to as much
// memory as the state.
func plansMax() int { return min(max(runtime.GOMAXPROCS(0)/2, 1), 2) }

func (s *Server) addPlanRoutes() {
	handle(s, route{
		method: http.MethodPost, path: "/v1/plan", id: "plan", summary: "What the cluster would do after a change, until it is at rest",
		kind: read, body: api.PlanRequest{}, bodyMax: limits.ScoresBytes, wait: api.PlanWaitDefault,
	}, s.plan)
	handle(s, route{
		method: http.MethodPost, path: "/v1/plan/apply", id: "apply-plan", summary: "Make the change of a plan, if nodes and configuration are unchanged",
		kind: write, body: api.ApplyPlanRequest{}, bodyMax: limits.ScoresBytes,
	}, s.applyPlan)
}

// planParams are the parameters of both routes.
type planParams struct {
	Consistency string `query:"consistency" doc:"with stale, the node that is asked computes the forecast; default leader"`
	Revision    string `query:"revision" doc:"a forecast waits until the state is newer than this revision"`
	Wait        string `query:"wait" doc:"how long a forecast may take; default 30s"`
	WriteParams
}

// plan computes a forecast in the request's goroutine, from an immutable view.
func (s *Server) plan(ctx context.Context, _ *planParams) (*api.Plan, error) {
	x := exchangeOf(ctx)
	deadline := time.Now().Add(x.wait)
	var body api.PlanRequest
	if err := x.decode(&body, true); err != nil {
		return nil, err
	}
	if body.Bandwidth < 0 || body.Bandwidth > placement.SizeBytesMax {
		return nil, api.InvalidField("bandwidth", "bandwidth: %d is not within 0..%d", body.Bandwidth, int64(placement.SizeBytesMax))
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	change, err := s.resolveChange(ctx, v, &body.PlanChange)
	if err != nil {
		return nil, err
	}
	workers, err := s.resolvePools(ctx, v, &body.PlanChange)
	if err != nil {
		return nil, err
	}
	v, warnings, err := s.previewScores(ctx, v, &body.PlanChange)
	if err != nil {
		return nil, err
	}
	acked := s.health.WithAcks(v)
	known := s.known(v).Snapshot(&v.View, acked)
	status := s.cfg.Leadership.Status()
	lost := func(n *placement.Node) bool { return slices.Contains(change.Lose, n.ID) }
	votersLeft, whyNoQuorum := s.askVoters(ctx, &status).Without(&v.View, lost)
	if status.Leader == nil {
		votersLeft = 0
		whyNoQuorum = whyBlind(&status)
	}
	if !s.beginPlan() {
		return nil, api.NewProblem(api.Overloaded, "another plan is being computed: retry in a moment")
	}
	defer s.endPlan()
	out := &api.Plan{Revision: uint64(v.Revision), Frozen: v.Freeze != nil, RestoreGuard: v.RestoreGuard != nil, OpenMoves: v.OpenMoves.Total}
	out.Bandwidth, out.BandwidthFrom = planBandwidth(body.Bandwidth, v, change)
	out.NoQuorum = whyNoQuorum != ""
	service := outage.Plan{
		Present: &v.View, Known: known, NoQuorum: out.NoQuorum,
		Loss: outage.Loss{Nodes: change.Lose, Zones: body.LoseZone, Racks: body.LoseRack, Workers: workers.lost},
	}
	opts := whatif.Options{
		Bandwidth: out.Bandwidth, MovesMax: planMovesMax, NoQuorum: out.NoQuorum, Known: known,
		Expired: func() bool { return ctx.Err() != nil || !time.Now().Before(deadline) },
	}
	empty := *out
	var end *placement.View
	warning := s.forecastWithScorer(ctx, v, func(in scheduler.Input) {
		*out = empty // of an attempt that was given up
		end, err = fillPlan(out, v, in, change, workers.ops, service, opts)
	})
	if err == nil {
		err = x.r.Context().Err()
	}
	if err != nil {
		return nil, err //nolint:wrapcheck // a defect, or the client is gone
	}
	if checkApplicable(&body.PlanChange) == nil {
		out.ID = api.NullString(planID(fsm.BasisOf(&v.View), &body.PlanChange))
	}
	out.Warnings = slices.Concat(warnings, unsavedWarnings(v, end),
		unreplicatedWarnings(&v.View, end, acked, known.Standings))
	if warning != "" {
		out.Warnings = append(out.Warnings, warning)
	}
	out.Service.Voters = len(status.Voters)
	out.Service.VotersLeft = votersLeft
	out.Service.WhyNoQuorum = api.NullString(whyNoQuorum)
	return out, nil
}

// fillPlan forecasts a change of nodes and one of workers, and writes the result to out. It returns the state
// at the end.
func fillPlan(
	out *api.Plan, v *fsm.View, in scheduler.Input, change *whatif.Change, workers []fsm.Body, service outage.Plan,
	opts whatif.Options,
) (*placement.View, error) {
	before := whatif.Survey(&v.View)
	// The pools come first, because copies may use up the time.
	err := service.PlayPools(func(c whatif.PoolChange) (*whatif.PoolForecast, error) {
		c.Ops = slices.Concat([]fsm.Body{&fsm.Thaw{}}, change.Plan.Parts(&v.View), workers, c.Ops)
		return whatif.RunPools(v, in, c, opts.Expired)
	})
	if err != nil {
		return nil, err //nolint:wrapcheck // a defect
	}
	service.Forecast, err = whatif.Run(v, in, change, opts)
	if err != nil {
		return nil, err //nolint:wrapcheck // a defect
	}
	out.Service = service.Service()
	out.Pools = service.Pools()
	renderPlan(out, v, &before, service.Forecast)
	return service.Forecast.After.View, nil
}

// beginPlan waits briefly for the turn to compute a forecast. If it returns true, endPlan must follow.
func (s *Server) beginPlan() bool {
	select {
	case s.plans <- struct{}{}:
		return true
	case <-time.After(planQueueMax):
		return false
	}
}

func (s *Server) endPlan() { <-s.plans }

// playBriefly returns what forecasts the pools for can-stop. It stops early rather than fail.
func (s *Server) playBriefly(ctx context.Context, v *fsm.View) outage.PlayPools {
	return func(c whatif.PoolChange) (*whatif.PoolForecast, error) {
		if !s.beginPlan() {
			return &whatif.PoolForecast{Stopped: true}, nil
		}
		defer s.endPlan()
		ctx, cancel := context.WithTimeout(ctx, stopForecastMax)
		defer cancel()
		var f *whatif.PoolForecast
		var err error
		s.withScorer(ctx, v, func(in scheduler.Input) {
			f, err = whatif.RunPools(v, in, c, func() bool { return ctx.Err() != nil })
		})
		return f, err //nolint:wrapcheck // a defect
	}
}

// planBandwidth returns the bandwidth to assume, and where it comes from.
func planBandwidth(asked int64, v *fsm.View, change *whatif.Change) (bandwidth int64, from string) {
	configured := v.Config.MoveBandwidth
	if c := change.Plan.Config; c != nil {
		configured = c.MoveBandwidth
	}
	switch {
	case asked > 0:
		return asked, "request"
	case configured > 0:
		return configured, "move_bandwidth"
	}
	return api.PlanBandwidthDefault, "default"
}

func (s *Server) applyPlan(ctx context.Context, _ *planParams) (*api.Done, error) {
	x := exchangeOf(ctx)
	var body api.ApplyPlanRequest
	if err := x.decode(&body, false); err != nil {
		return nil, err
	}
	if err := checkApplicable(&body.PlanChange); err != nil {
		return nil, err
	}
	basis, err := parsePlanID(body.ID, &body.PlanChange)
	if err != nil {
		return nil, err
	}
	reason, err := x.reasonOf(body.Reason)
	if err != nil {
		return nil, err
	}
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(placement.GoalsLevel, "applying a plan"); err != nil {
		return nil, err
	}
	// The settings must be merged into the configuration of the basis. Apply checks the basis again.
	if verdict := basis.Check(&v.View); !verdict.OK() {
		if !v.Answered(x.request.Key) {
			return nil, refusal(verdict.Code, verdict.Detail)
		}
		return s.commit(ctx, reason, &fsm.ApplyPlan{Basis: basis}) // it gets the first answer
	}
	change, err := s.resolveChange(ctx, v, &body.PlanChange)
	if err != nil {
		return nil, err
	}
	change.Plan.Basis = basis
	return s.commit(ctx, reason, &change.Plan)
}

// checkApplicable refuses a change that is empty, or has a part that cannot be committed.
func checkApplicable(c *api.PlanChange) error {
	const lost = "the loss of nodes can only be forecast; to take a node out, drain it"
	switch {
	case len(c.Lose) > 0:
		return api.InvalidField("lose", "lose: "+lost)
	case len(c.LoseZone) > 0:
		return api.InvalidField("lose_zone", "lose_zone: "+lost)
	case len(c.LoseRack) > 0:
		return api.InvalidField("lose_rack", "lose_rack: "+lost)
	case len(c.LoseWorker) > 0:
		return api.InvalidField("lose_worker", "lose_worker: the loss of workers can only be forecast")
	case len(c.DrainWorker) > 0:
		return api.InvalidField("drain_worker", "drain_worker: it can only be forecast; use holdfast pool drain")
	case len(c.SetPool) > 0:
		return api.InvalidField("set_pool", "set_pool: it can only be forecast; use holdfast pool update")
	case len(c.Scores) > 0:
		return api.InvalidField("scores", "scores: they can only be forecast; use holdfast scores put")
	case len(c.Add) > 0:
		return api.InvalidField("add", "add: new nodes can only be forecast; to add one, start its agent with --join")
	case len(c.Drain)+len(c.Weight)+len(c.Set) == 0:
		return api.InvalidField("body", "there is nothing to apply: give a drain, a weight or a setting")
	}
	return nil
}

// planID returns the basis of a plan and a checksum of its change, in hexadecimal.
func planID(b fsm.Basis, change *api.PlanChange) string {
	c := *change
	c.Drain = slices.Compact(slices.Sorted(slices.Values(c.Drain)))
	text, err := json.Marshal(c) // it sorts the keys of maps
	if err != nil {
		panic(err) // the change was decoded from JSON
	}
	sum := sha256.Sum256(text)
	id := binary.BigEndian.AppendUint32(binary.BigEndian.AppendUint32(nil, b.Nodes), b.Config)
	return hex.EncodeToString(append(id, sum[:2]...))
}

// parsePlanID returns the basis in the id of a plan, which must have been made for that change.
func parsePlanID(text string, change *api.PlanChange) (fsm.Basis, error) {
	id, err := hex.DecodeString(text)
	if err != nil || len(id) != 10 {
		return fsm.Basis{}, api.InvalidField("id", "id: %.40q is not the id of a plan: holdfast plan prints it", text)
	}
	b := fsm.Basis{Nodes: binary.BigEndian.Uint32(id), Config: binary.BigEndian.Uint32(id[4:])}
	if planID(b, change) != hex.EncodeToString(id) {
		return b, api.InvalidField("id", "id: plan %s was made for another change: give the same change, or run holdfast plan for this one", text)
	}
	return b, nil
}
