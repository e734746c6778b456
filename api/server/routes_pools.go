package server

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/openapi"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/condition"
	"github.com/holdfast-cluster/holdfast/internal/text/specs"
	"github.com/holdfast-cluster/holdfast/placement"
)

// PoolLeader tells what only the leader knows about pools. On other nodes, it returns zero values.
type PoolLeader interface {
	// WhyPoolChain returns why a chain of a pool is vacant, or stays with its owner.
	WhyPoolChain(placement.ChainID) string
	// WorkerRenewals returns how many leases of workers are renewed a second.
	WorkerRenewals() float64
	// WorkerRenewed returns how long ago a worker last renewed its lease, if that is known.
	WorkerRenewed(session placement.Incarnation) (ago time.Duration, ok bool)
}

// Inputs of the routes about pools.
type (
	poolsRead struct {
		ReadParams
		PageParams
	}
	poolRead struct {
		Pool string `path:"pool"`
		ReadParams
	}
	poolWrite struct {
		Pool string `path:"pool"`
		WriteParams
	}
)

// poolPut is an [api.PoolPut] that may be the answer of a GET. The other fields are ignored.
type poolPut struct {
	api.PoolPut

	ID      any `json:"id"`
	Deleted any `json:"deleted"`
	Workers any `json:"workers"`
	Chains  any `json:"chains"`
	Vacant  any `json:"vacant"`
	Brake   any `json:"brake"`
}

const poolPath = "/v1/pools/{pool}"

func (s *Server) addPoolRoutes() {
	tag := header("ETag", `from feature level 13 on: the generation in quotes, such as "7", for If-Match`)
	handle(s, route{method: http.MethodGet, path: "/v1/pools", id: "list-pools", summary: "List pools", kind: read}, s.getPools)
	handle(s, route{
		method: http.MethodGet, path: poolPath, id: "get-pool", summary: "Show a pool",
		kind: read, doc: routeDoc{gives: []openapi.Value{tag}},
	}, s.getPool)
	handle(s, route{
		method: http.MethodPut, path: poolPath, id: "put-pool", summary: "Create a pool, or change its settings",
		kind: write, body: poolPut{}, doc: routeDoc{
			text: "If the pool exists, slots, on_demand and on_silence must be as they are. " +
				"The body may be the answer of a GET.",
			statuses: []int{http.StatusOK, http.StatusCreated},
			takes:    []openapi.Value{header("If-None-Match", "*: fail with 409 if the pool exists")},
			gives:    []openapi.Value{header("Location", "with 201: the new pool, relative to the request"), tag},
		},
	}, s.putPool)
	handle(s, route{
		method: http.MethodDelete, path: poolPath, id: "delete-pool",
		summary: "Delete a pool and its chains, and stop its workers",
		kind:    write, body: api.Act{},
		doc: routeDoc{text: "Its name is taken until its workers have given back all chains."},
	}, s.deletePool)
	s.addPoolWorkerRoutes()
}

// parsePool checks the name of a pool in a request.
func parsePool(text string) (placement.PoolID, error) {
	id, err := placement.ParsePoolID(text)
	if err != nil {
		return "", api.InvalidField("pool", "%v", err)
	}
	return id, nil
}

func noSuchPool(id placement.PoolID) error {
	return api.NewProblem(api.UnknownPool, "pool %s does not exist", id)
}

// poolOr404 returns the state and a pool, which may be deleted.
func (s *Server) poolOr404(ctx context.Context, name string) (*fsm.View, *placement.Pool, error) {
	id, err := parsePool(name)
	if err != nil {
		return nil, nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, nil, err
	}
	p := v.Pool(id)
	if p == nil {
		return nil, nil, noSuchPool(id)
	}
	return v, p, nil
}

// ascendPools calls visit for each pool from first on, in the order of names, until it returns false.
func ascendPools(v *fsm.View, first placement.PoolID, visit func(*placement.Pool) bool) {
	if v.Pools != nil {
		v.Pools.Ascend(first, func(_ placement.PoolID, p *placement.Pool) bool { return visit(p) })
	}
}

func (s *Server) getPools(ctx context.Context, in *poolsRead) (*api.PoolList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.PoolList{Pools: []api.Pool{}}
	ascendPools(v, placement.PoolID(firstAfter("", in.After)), func(p *placement.Pool) bool {
		if len(out.Pools) == limit {
			out.Next = api.NullString(out.Pools[limit-1].ID)
			return false
		}
		out.Pools = append(out.Pools, s.renderPool(v, p))
		return true
	})
	return out, nil
}

func (s *Server) getPool(ctx context.Context, in *poolRead) (*api.Pool, error) {
	v, p, err := s.poolOr404(ctx, in.Pool)
	if err != nil {
		return nil, err
	}
	x := exchangeOf(ctx)
	if failed := x.conditions.checkMatch(poolResource(v, p.ID)); failed != nil {
		return nil, failed
	}
	return s.showPool(x, v, p), nil
}

// showPool returns a pool as an answer, and sets its ETag.
func (s *Server) showPool(x *exchange, v *fsm.View, p *placement.Pool) *api.Pool {
	if r := poolResource(v, p.ID); r.tag != "" {
		x.w.Header().Set("ETag", r.etag())
	}
	return new(s.renderPool(v, p))
}

// poolResource describes a pool. It has an ETag only if the state machine can check one, so that clients
// can tell from a read whether a conditional write is possible.
func poolResource(v *fsm.View, id placement.PoolID) resource {
	name := "pool " + string(id)
	switch p := v.Pool(id); {
	case p == nil:
		return resource{name: name, stale: api.StaleGeneration}
	case v.FeatureLevel < feature.Steady:
		return untagged(name)
	default:
		return generationResource(name, p.Generation)
	}
}

// writePool commits w if the request's If-Match holds. The result may be a refusal.
func (s *Server) writePool(ctx context.Context, w guardedWrite) (fsm.Result, error) {
	x := exchangeOf(ctx)
	match := x.conditions.match
	if !match.given || match.star && !w.creates { // without a pool, the write fails anyway
		return w.submit(x.request, guard{absent: x.conditions.noneMatch.star})
	}
	if err := s.awaitLevel(ctx, feature.Steady, "If-Match for a pool"); err != nil {
		return fsm.Result{}, err
	}
	return s.writeIf(ctx, w)
}

func (s *Server) putPool(ctx context.Context, in *poolWrite) (*api.Pool, error) {
	x := exchangeOf(ctx)
	id, err := parsePool(in.Pool)
	if err != nil {
		return nil, err
	}
	var body poolPut
	reason, err := x.decodeWithReason(&body, &body.Reason, true)
	if err != nil {
		return nil, err
	}
	op, err := readPool(id, &body.PoolPut)
	if err != nil {
		return nil, err
	}
	if err := s.awaitLevel(ctx, placement.PoolsLevel, "a pool"); err != nil {
		return nil, err
	}
	if op, err = s.withSettings(ctx, op, &body.PoolPut); err != nil {
		return nil, err
	}
	r, err := s.writePool(ctx, guardedWrite{
		target:  func(v *fsm.View) resource { return poolResource(v, id) },
		creates: true,
		submit: func(req fsm.Request, g guard) (fsm.Result, error) {
			op.IfGeneration = g.generation
			op.CreateOnly = g.absent
			return s.submit(ctx, reason, req, op)
		},
	})
	if err != nil {
		return nil, err
	}
	if !r.OK() {
		p := refusal(r.Code, r.Detail)
		if r.Code == placement.Exists {
			p.Field = fixedSetting(s.cfg.State.View().Pool(id), op)
		}
		return nil, p
	}
	v := s.cfg.State.View()
	p := v.Pool(id)
	if p == nil { // deleted since
		return nil, noSuchPool(id)
	}
	if r.Created {
		x.status = http.StatusCreated
		x.w.Header().Set("Location", relativeTo(x.r, "/v1/pools/"+string(id)))
	}
	return s.showPool(x, v, p), nil
}

// readPool converts the settings of a pool. In the state, 0 means "not set", so an explicit 0 is refused.
func readPool(id placement.PoolID, in *api.PoolPut) (*fsm.PutPool, error) {
	p := placement.Pool{ID: id, OnDemand: in.OnDemand, OnSilence: cmp.Or(placement.Silence(in.OnSilence), placement.SilenceStop)}
	if in.Slots != nil {
		if p.Slots = *in.Slots; p.Slots == 0 {
			return nil, api.InvalidField("slots", "slots: 0 is not within 1..%d; null means none", placement.SlotsMax)
		}
	}
	if in.ChainsMax != nil {
		if p.ChainsMax = *in.ChainsMax; p.ChainsMax == 0 {
			return nil, api.InvalidField("chains_max", "chains_max: 0 is below 1; null means no limit")
		}
	}
	if err := p.Check(); err != nil {
		return nil, refusal(placement.Invalid, err.Error())
	}
	return &fsm.PutPool{Pool: id, Slots: p.Slots, OnDemand: p.OnDemand, OnSilence: p.OnSilence, ChainsMax: p.ChainsMax}, nil
}

// withSettings returns op with the settings of a request, if that has any.
func (s *Server) withSettings(ctx context.Context, op *fsm.PutPool, in *api.PoolPut) (*fsm.PutPool, error) {
	if in.Settings == nil {
		return op, nil
	}
	v := s.cfg.State.View()
	settings, err := specs.ReadPool(in.Settings, func(defaults *placement.Spec) error {
		if !condition.In(defaults) {
			return nil
		}
		var old placement.Spec
		v.Pool(op.Pool).Policy().Fill(&old)
		return condition.OfPool(&v.View, op.Pool).ReadSpec(defaults, &old)
	})
	if err != nil {
		return nil, api.InvalidField("settings."+fieldOf(err), "settings.%v", err)
	}
	if v.FeatureLevel < placement.PoolSettingsLevel && settings.Equal(placement.PoolSettings{}) {
		return op, nil // no pool has other settings yet
	}
	return op.WithSettings(settings), s.awaitLevel(ctx, placement.PoolSettingsLevel, "a pool with settings")
}

func (s *Server) deletePool(ctx context.Context, in *poolWrite) (*api.Done, error) {
	id, err := parsePool(in.Pool)
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(placement.PoolsLevel, "a pool"); err != nil {
		return nil, err
	}
	x := exchangeOf(ctx)
	var body api.Act
	reason, err := x.decodeWithReason(&body, &body.Reason, true)
	if err != nil {
		return nil, err
	}
	r, err := s.writePool(ctx, guardedWrite{
		target: func(v *fsm.View) resource { return poolResource(v, id) },
		submit: func(req fsm.Request, g guard) (fsm.Result, error) {
			return s.submit(ctx, reason, req, &fsm.DeletePool{Pool: id, IfGeneration: g.generation})
		},
	})
	if err == nil {
		err = refused(r)
	}
	if err != nil {
		return nil, err
	}
	return &api.Done{Revision: uint64(r.Revision)}, nil
}

// renderPool takes no time in proportion to the pool's workers or chains.
func (s *Server) renderPool(v *fsm.View, p *placement.Pool) api.Pool {
	members := v.MembersOf(p.ID)
	out := api.Pool{
		ID: string(p.ID), OnDemand: p.OnDemand, OnSilence: string(p.OnSilence), Deleted: p.Deleted,
		Workers: members.Workers.Len(), Chains: members.Chains.Len(), Vacant: v.VacantIn(p.ID).Len(),
		Stale: s.staleState(v, p.ID),
	}
	if p.Slots > 0 {
		out.Slots = new(p.Slots)
	}
	if p.ChainsMax > 0 {
		out.ChainsMax = new(p.ChainsMax)
	}
	if p.Settings != nil {
		out.Settings = new(api.PoolSettingsOf(*p.Settings))
	}
	if now := s.now(v); p.Brake.Engaged(now) {
		out.Brake = &api.Brake{ChainsMax: p.Brake.ChainsMax, Left: api.Duration(p.Brake.Until.Sub(now).Round(time.Millisecond))}
	}
	return out
}

// fixedSetting returns the first setting that op would change in old, and that never changes, or "".
// old may be nil.
func fixedSetting(old *placement.Pool, op *fsm.PutPool) api.NullString {
	switch {
	case old == nil || old.Deleted || op.CreateOnly:
		return ""
	case op.Slots != old.Slots:
		return "slots"
	case op.OnDemand != old.OnDemand:
		return "on_demand"
	case op.OnSilence != old.OnSilence:
		return "on_silence"
	}
	return ""
}
