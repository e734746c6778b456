package server

import (
	"context"
	"net/http"
	"slices"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Inputs of the chain routes.
type (
	chainAtRead struct {
		IDParam
		ReadParams
		At string `query:"at" doc:"show the chain as it was at this time: RFC 3339, or a duration ago such as 2h"`
	}
	chainWrite struct {
		IDParam
		WriteParams
	}
	chainsRead struct {
		ReadParams
		PageParams
		Prefix string `query:"prefix" doc:"only chains whose id has this prefix"`
		Pool   string `query:"pool"`
		Health string `query:"health" doc:"only chains with this health; not with since"`
		Risk   string `query:"risk" doc:"exposed: only chains that would not survive the loss of a zone or rack; crowded: only others with too many copies in one; not with since"`
		Owner  string `query:"owner" doc:"only chains that this node or worker (POOL:SESSION) owns; not with since"`
		Vacant string `query:"vacant" doc:"true: only chains that need an owner and have none; not with since"`
		Since  string `query:"since" doc:"only chains changed after this revision; the default consistency is then stale"`
		At     string `query:"at" doc:"the chains and node states of an earlier time: RFC 3339, or a duration ago such as 2h"`
		Fields string `query:"fields" doc:"owners: of each chain, only its owner and the nodes with a copy"`

		BelowFloor string `query:"below_floor" doc:"true: only chains with a copy below the floor; not with since or at"`
	}
)

// chainPut is an [api.ChainPut] that may be the answer of a GET. The other fields are ignored.
type chainPut struct {
	api.ChainPut

	ID                any `json:"id"`
	Generation        any `json:"generation"`
	Revision          any `json:"revision"`
	Health            any `json:"health"`
	Holders           any `json:"holders"`
	Moves             any `json:"moves"`
	LastRebalance     any `json:"last_rebalance"`
	CooldownRemaining any `json:"cooldown_remaining"`
	Content           any `json:"content"`
	Owner             any `json:"owner"`
	Vacant            any `json:"vacant"`
	Load              any `json:"load"`
	PinnedUntil       any `json:"pinned_until"`
	Quarantine        any `json:"quarantine"`
	Unplaceable       any `json:"unplaceable"`
	Unadopted         any `json:"unadopted"`
	Exposure          any `json:"exposure"`
	BelowFloor        any `json:"below_floor"`
	Shortfall         any `json:"shortfall"`
	NeedsRoom         any `json:"needs_room"`
	Key               any `json:"key"`
	Replication       any `json:"replication"`
	Stale             any `json:"stale"`
	Warnings          any `json:"warnings"`
}

func (s *Server) addChainRoutes() {
	handle(s, route{method: http.MethodGet, path: "/v1/chains", id: "list-chains", summary: "List chains, or what changed", kind: read}, s.getChains)
	handle(s, route{
		method: http.MethodGet, path: "/v1/chains/{id}", id: "get-chain", summary: "Show a chain",
		kind: read, doc: chainDoc(http.StatusOK),
	}, s.getChain)
	handle(s, route{
		method: http.MethodPut, path: "/v1/chains/{id}", id: "put-chain", summary: "Create a chain or replace its spec",
		kind: write, body: chainPut{}, doc: putChainDoc(),
	}, s.putChain)
	handle(s, route{
		method: http.MethodDelete, path: "/v1/chains/{id}", id: "delete-chain", summary: "Delete a chain",
		kind: write, body: api.ChainRemoval{}, doc: routeDoc{text: needsReason},
	}, s.deleteChain)
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains/{id}/move", id: "move-chain", summary: "Queue a forced move",
		kind: write, body: api.MoveRequest{}, doc: routeDoc{needsBody: true, statuses: []int{http.StatusAccepted}},
	}, s.moveChain)
	s.addControlRoutes()
	s.addVersionRoutes()
	s.addOwnerRoutes()
	s.addGrantRoute()
	s.addWritesRoute()
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains:batch", id: "batch-chains", summary: "Create or replace many chains, item by item",
		kind: write, body: api.BatchPut{}, bodyMax: api.BatchBodyBytesMax, doc: batchDoc(),
	}, s.batchChains)
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains:adopt", id: "adopt-chains", summary: "Create chains for existing copies",
		kind: write, body: api.AdoptRequest{}, doc: routeDoc{needsBody: true},
	}, s.adoptChains)
}

func (s *Server) getChain(ctx context.Context, in *chainAtRead) (*api.Chain, error) {
	if in.At != "" {
		return s.getPastChain(ctx, in)
	}
	v, c, err := s.chainOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	x := exchangeOf(ctx)
	// Never 304: the ETag covers only the spec, and the answer also has holders and moves.
	if p := x.conditions.checkMatch(chainResource(c.ID, c)); p != nil {
		return nil, p
	}
	out := showChain(x, v, c)
	out.Exposure = chainindex.ExposureOf(v, v.Domains(), c)
	return out, nil
}

func (s *Server) getPastChain(ctx context.Context, in *chainAtRead) (*api.Chain, error) {
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	at, err := moment("at", in.At)
	if err != nil {
		return nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	out, err := s.chainAt(v, id, at)
	if err == nil {
		_, err = exchangeOf(ctx).conditions.checkRead(untagged("an earlier state of a chain"))
	}
	return out, err
}

// showChain renders a chain with its ETag.
func showChain(x *exchange, v *fsm.View, c *placement.Chain) *api.Chain {
	x.w.Header().Set("ETag", chainResource(c.ID, c).etag())
	out := renderChain(x.server.present(v), c)
	out.Stale = x.server.staleState(v, c.Spec.Pool)
	if out.Stale == api.StaleExpired && continues(v, c) {
		out.Stale = api.StaleContinuing
	}
	if c.Spec.Acks != nil {
		addStandings(&out, v, c, x.server.known(v))
	}
	if out.Shortfall = v.Shortfall(c); out.Shortfall == "" {
		out.NeedsRoom = v.NeedsRoom(c)
	}
	return &out
}

func (s *Server) putChain(ctx context.Context, in *chainWrite) (*api.Chain, error) {
	x := exchangeOf(ctx)
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body chainPut
	reason, err := x.decodeWithReason(&body, &body.Reason, false)
	if err != nil {
		return nil, err
	}
	if body.Restore {
		if err := s.requireLevel(fsm.RestoreChainLevel, "restore"); err != nil {
			return nil, err
		}
	}
	reader := s.expressionReader(body.Verbatim)
	spec, err := reader.readSpec("spec.", id, &body.Spec)
	if err != nil {
		return nil, err
	}
	if err := s.mayStore(ctx, &body.Spec); err != nil {
		return nil, err
	}
	op := newPutChain(id, spec, &body.Spec)
	keepAtLevel(op, s.cfg.State.View().FeatureLevel)
	if op.From, err = s.adoptedFrom(body.From); err != nil {
		return nil, err
	}
	if err := s.mayCreate(id); err != nil {
		return nil, err
	}
	r, err := s.writeIf(ctx, guardedWrite{chainIn(id), true, func(req fsm.Request, g guard) (fsm.Result, error) {
		op := *op
		op.IfGeneration, op.CreateOnly = g.generation, g.absent
		if body.Restore {
			return s.submit(ctx, reason, req, (*fsm.RestoreChain)(&op))
		}
		return s.submit(ctx, reason, req, &op)
	}})
	if err != nil {
		return nil, err
	}
	out, err := s.changedChain(x, id, r)
	if err == nil {
		out.Warnings = reader.warnings(id, &spec)
	}
	return out, err
}

// chainIn returns the target of a write to a chain.
func chainIn(id placement.ChainID) func(*fsm.View) resource {
	return func(v *fsm.View) resource { return chainResource(id, v.Chain(id)) }
}

// changeChain commits an operation, and returns its chain.
func (s *Server) changeChain(ctx context.Context, id placement.ChainID, reason string, op fsm.Body) (*api.Chain, error) {
	r, err := s.propose(ctx, reason, op)
	if err != nil {
		return nil, err
	}
	return s.changedChain(exchangeOf(ctx), id, r)
}

// changedChain returns the chain of a result, or its refusal.
func (s *Server) changedChain(x *exchange, id placement.ChainID, r fsm.Result) (*api.Chain, error) {
	if err := refused(r); err != nil {
		return nil, err
	}
	if r.Created {
		x.status = http.StatusCreated
		x.w.Header().Set("Location", relativeTo(x.r, "/v1/chains/"+string(id)))
	}
	v := s.cfg.State.View()
	if r.Chain == nil { // the answer to a retry may lack the chain
		if r.Chain = v.Chain(id); r.Chain == nil {
			return nil, unknownChain(id)
		}
	}
	return showChain(x, v, r.Chain), nil
}

func (s *Server) deleteChain(ctx context.Context, in *chainWrite) (*api.Done, error) {
	x := exchangeOf(ctx)
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.ChainRemoval
	if err := x.decode(&body, true); err != nil {
		return nil, err
	}
	reason, err := x.requiredReason(body.Reason, "deleting a chain")
	if err != nil {
		return nil, err
	}
	if body.IfEmpty {
		if err := s.requireLevel(feature.IfEmpty, "if_empty"); err != nil {
			return nil, err
		}
	}
	warning := s.warnOfChain(id)
	r, err := s.writeIf(ctx, guardedWrite{chainIn(id), false, func(req fsm.Request, g guard) (fsm.Result, error) {
		op := &fsm.DeleteChain{Chain: id, IfGeneration: g.generation, IfEmpty: body.IfEmpty}
		if body.Purge && s.cfg.State.View().FeatureLevel >= fsm.VersionsLevel { // before, every deletion is final
			return s.submit(ctx, reason, req, (*fsm.PurgeChain)(op))
		}
		return s.submit(ctx, reason, req, op)
	}})
	if err != nil {
		return nil, err
	}
	return &api.Done{Revision: uint64(r.Revision), Warning: warning}, refused(r)
}

func (s *Server) moveChain(ctx context.Context, in *chainWrite) (*api.Done, error) {
	x := exchangeOf(ctx)
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.MoveRequest
	reason, err := x.decodeWithReason(&body, &body.Reason, false)
	if err != nil {
		return nil, err
	}
	op := &fsm.Force{Chain: id}
	if body.From != "" {
		if op.From, err = nodeID("from", string(body.From)); err != nil {
			return nil, err
		}
	}
	if body.To != "" {
		if op.To, err = nodeID("to", string(body.To)); err != nil {
			return nil, err
		}
	}
	x.status = http.StatusAccepted // the scheduler opens the move later
	return s.commit(ctx, reason, op)
}

// batchChains commits the chains as one or more log entries, each with its own idempotency key,
// so that a retry continues where the first attempt ended (docs/internals/rules.md#s20).
func (s *Server) batchChains(ctx context.Context, _ *WriteParams) (*api.BatchResults, error) {
	x := exchangeOf(ctx)
	var body api.BatchPut
	reason, err := x.decodeWithReason(&body, &body.Reason, false)
	if err != nil {
		return nil, err
	}
	for i := range body.Chains {
		if err := s.mayCreate(placement.ChainID(body.Chains[i].ID)); err != nil {
			return nil, err
		}
		if err := s.mayStore(ctx, &body.Chains[i].Spec); err != nil {
			return nil, err
		}
	}
	out := &api.BatchResults{Results: make([]api.BatchResult, len(body.Chains))}
	createOnly, err := x.createOnly()
	if err != nil {
		return nil, err
	}
	if slices.ContainsFunc(body.Chains, func(item api.BatchItem) bool { return item.From != "" }) {
		if err := s.mayAdopt(); err != nil {
			return nil, err
		}
	}
	return out, s.putEntries(ctx, reason, x.request, splitBatch(s.expressionReader(false), body.Chains, createOnly, out.Results), out.Results)
}
