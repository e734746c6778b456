package server

import (
	"cmp"
	"context"
	"crypto/rand"
	"encoding/json"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/whatif"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

const (
	adoptionPageMax  = 8 << 20 // approximate size limit of an answer in bytes
	forecastMovesMax = 10_000  // limit of counted moves
)

// mayAdopt returns an error if the feature level does not support adoption.
func (s *Server) mayAdopt() error {
	return s.requireLevel(feature.Adoption, "adopting existing copies")
}

// mayCreate refuses to create a chain if a node already has its data and the feature level does
// not support adoption: the data would be deleted.
func (s *Server) mayCreate(id placement.ChainID) error {
	v := s.cfg.State.View()
	if v.FeatureLevel >= feature.Adoption || v.Chain(id) != nil {
		return nil
	}
	var node placement.NodeID
	v.ReportedChains(id, func(found placement.ChainID, copies []fsm.UnlistedCopy) bool {
		i := slices.IndexFunc(copies, func(c fsm.UnlistedCopy) bool { return c.Verdict != fsm.CopyDiscard })
		if found == id && i >= 0 {
			node = copies[i].Node
		}
		return false
	})
	if node == "" {
		return nil
	}
	return s.requireLevel(feature.Adoption,
		"creating chain "+string(id)+", whose data is already on node "+string(node)+",")
}

// adoptedFrom returns the node whose copy is to be adopted, or "" if not given.
func (s *Server) adoptedFrom(from api.NullString) (placement.NodeID, error) {
	if from == "" {
		return "", nil
	}
	if err := s.mayAdopt(); err != nil {
		return "", err
	}
	return nodeID("from", string(from))
}

// selection selects the chains to adopt.
type selection struct {
	node    placement.NodeID // "": any
	prefix  string
	desired int // 0: as recorded, or else the number of existing copies

	// The rest is for the copies of adapters.
	acks      int
	acksGiven bool // acks also replaces recorded ones
	records   func(placement.NodeID) recorded
	ports     map[nodePort]placement.ChainID // who has the ports that adopted chains need
	reader    *expressionReader              // takes conditions verbatim, as they are recorded
}

// adoptChains creates chains for reported copies. It does not use the idempotency key: a retry
// adopts the rest. A dry run does not check the quota; "holdfast chain adopt --dry-run" does that itself.
func (s *Server) adoptChains(ctx context.Context, _ *WriteParams) (*api.Adoption, error) {
	x := exchangeOf(ctx)
	var body api.AdoptRequest
	reason, err := x.decodeWithReason(&body, &body.Reason, false)
	if err != nil {
		return nil, err
	}
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil {
		return nil, err //nolint:wrapcheck // see problem
	}
	sel, err := s.readSelection(v, &body)
	if err != nil {
		return nil, err
	}
	sel.records = s.askOnce(ctx)
	sel.ports = map[nodePort]placement.ChainID{}
	sel.reader = s.expressionReader(true)
	out := &api.Adoption{Chains: []api.AdoptedChain{}}
	size := 0
	sel.each(v, firstAfter(sel.prefix, string(body.After)), func(c api.AdoptedChain) bool {
		if n := len(out.Chains); n == api.BatchChainsMax || size > adoptionPageMax {
			out.Next = api.NullString(out.Chains[n-1].ID)
			return false
		}
		text, _ := json.Marshal(c) // what cannot be encoded fails with the answer
		size += len(text)
		out.Chains = append(out.Chains, c)
		return true
	})
	s.stamp(x, v)
	switch {
	case !body.DryRun:
		err = s.adopt(ctx, reason, &sel, out.Chains)
	case body.After == "":
		out.Afterwards, err = s.afterwards(ctx, v, &sel)
	}
	return out, err
}

func (s *Server) readSelection(v *fsm.View, body *api.AdoptRequest) (sel selection, err error) {
	sel.prefix = string(body.Prefix)
	if err := s.mayAdopt(); err != nil {
		return sel, err
	}
	if v.RestoreGuard != nil {
		return sel, api.NewProblem(api.RestoreGuard, "a snapshot was restored, and some nodes have not reported their copies yet (%s): wait for them, or release the restore guard", strings.Join(texts(v.RestoreGuard), ", "))
	}
	if body.Desired != nil {
		if sel.desired = *body.Desired; sel.desired < placement.DesiredMin || sel.desired > placement.DesiredMax {
			return sel, api.InvalidField("desired", "desired: %d is not within %d..%d", sel.desired, placement.DesiredMin, placement.DesiredMax)
		}
	}
	sel.acks = defaultAcks(v, sel.desired)
	if body.Acks != nil {
		sel.acks = *body.Acks
		sel.acksGiven = true
		if most := cmp.Or(sel.desired, placement.DesiredMax) - 1; sel.acks < 0 || sel.acks > most {
			return sel, api.InvalidField("acks", "acks: %d is not within 0..%d, one less than desired", sel.acks, most)
		}
		if err := s.requireLevel(placement.KeptDataLevel, "adopting databases"); err != nil {
			return sel, err
		}
	}
	if body.Node != "" {
		if sel.node, err = nodeID("node", string(body.Node)); err == nil && v.Node(sel.node) == nil {
			err = unknownNode(sel.node)
		}
	}
	return sel, err
}

// defaultAcks returns 1, or 0 if an adopted chain could have no replica.
func defaultAcks(v *fsm.View, desired int) int {
	adapters := 0
	v.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		if n.HasAdapter() {
			adapters++
		}
		return adapters < 2
	})
	if adapters < 2 || desired == 1 {
		return 0
	}
	return 1
}

// each calls visit for the selected chains from first on, sorted by id, until it returns false.
func (sel *selection) each(v *fsm.View, first string, visit func(api.AdoptedChain) bool) {
	v.ReportedChains(placement.ChainID(first), func(id placement.ChainID, copies []fsm.UnlistedCopy) bool {
		copies = slices.DeleteFunc(copies, func(c fsm.UnlistedCopy) bool { return c.Verdict == fsm.CopyDiscard })
		switch {
		case !strings.HasPrefix(string(id), sel.prefix):
			return false
		case v.Chain(id) != nil || !slices.ContainsFunc(copies, fsm.UnlistedCopy.Unadopted):
			return true
		case sel.node != "" && !slices.ContainsFunc(copies, func(c fsm.UnlistedCopy) bool { return c.Node == sel.node }):
			return true
		}
		return visit(sel.describe(v, id, copies))
	})
}

// describe returns what a chain would adopt, or why it cannot be created.
func (sel *selection) describe(v *fsm.View, id placement.ChainID, all []fsm.UnlistedCopy) api.AdoptedChain {
	out := api.AdoptedChain{ID: string(id)}
	copies, verdict := v.CopiesToAdopt(id, sel.node)
	if verdict.OK() {
		out.SHA256, out.Desired = api.NullString(copies[0].SHA256), sel.desired
		if out.Desired == 0 {
			out.Desired = min(len(copies), placement.DesiredMax)
		}
		if copies[0].Data != "" {
			sel.describeDatabase(v, &out, copies)
		}
	} else {
		copies = all
		out.Code, out.Detail = api.NullString(verdict.Code), api.NullString(verdict.Detail)
	}
	for _, c := range copies {
		out.Size = max(out.Size, c.SizeBytes)
	}
	out.Nodes = slices.Compact(list(copies, func(c fsm.UnlistedCopy) string { return string(c.Node) }))
	return out
}

// item returns the chain to create. Without a content, its size is the reported one.
func (sel *selection) item(c *api.AdoptedChain) api.BatchItem {
	item := api.BatchItem{ID: c.ID, From: api.NullString(sel.node), Spec: api.Spec{Desired: &c.Desired}}
	item.Spec.Acks = c.Acks
	if c.Spec != nil {
		item.Spec = *c.Spec
	}
	if c.SHA256 == "" && c.Acks == nil {
		item.Spec.SizeBytes = &c.Size
	}
	return item
}

// adopt creates the chains without a code, and sets the code of those that fail.
func (s *Server) adopt(ctx context.Context, reason string, sel *selection, chains []api.AdoptedChain) error {
	var items []api.BatchItem
	var at []int // index of each item in chains
	for i := range chains {
		if chains[i].Code == "" {
			items, at = append(items, sel.item(&chains[i])), append(at, i)
		}
	}
	results := make([]api.BatchResult, len(items))
	// Only an operation with a key is audited. The client's key will not do: a retry selects the chains
	// that are left, and would get the remembered answer about other chains.
	req := fsm.Request{Key: rand.Text(), Hash: exchangeOf(ctx).request.Hash}
	err := s.putEntries(ctx, reason, req, splitBatch(sel.reader, items, true, results), results)
	for i, r := range results {
		if c := &chains[at[i]]; r.Code != "" {
			c.Code, c.Detail, c.Desired = r.Code, r.Detail, 0
		}
	}
	return err
}

// afterwards adopts all selected chains in a copy of the state, and returns what the scheduler
// would do next, or nil if there are too many chains. Only one request at a time may do this.
func (s *Server) afterwards(ctx context.Context, v *fsm.View, sel *selection) (*api.Forecast, error) {
	var items []api.BatchItem
	sel.each(v, sel.prefix, func(c api.AdoptedChain) bool {
		if c.Code == "" {
			items = append(items, sel.item(&c))
		}
		return len(items) <= api.ForecastChainsMax
	})
	if len(items) > api.ForecastChainsMax {
		return nil, nil //nolint:nilnil // nil is a valid answer
	}
	release, err := s.forecasting(ctx)
	if err != nil {
		return nil, err
	}
	defer release()
	var ids []placement.ChainID
	var puts []fsm.Body
	for _, entry := range splitBatch(sel.reader, items, true, make([]api.BatchResult, len(items))) {
		puts = append(puts, &fsm.PutChains{Items: entry.items})
		for i := range entry.items {
			ids = append(ids, entry.items[i].Chain)
		}
	}
	var next whatif.Outlook
	s.withScorer(ctx, v, func(in scheduler.Input) { next, err = outlookAfter(v, in, puts, ids) })
	if err != nil {
		return nil, err
	}
	return renderForecast(&next), nil
}

// outlookAfter returns what the scheduler would do once the chains with those ids have been put, and are ready.
func outlookAfter(v *fsm.View, in scheduler.Input, puts []fsm.Body, ids []placement.ChainID) (whatif.Outlook, error) {
	trial, err := whatif.New(v, in)
	if err == nil {
		err = trial.Apply(puts...)
	}
	if err == nil {
		err = trial.FinishPulls(ids)
	}
	if err != nil {
		return whatif.Outlook{}, err //nolint:wrapcheck // a defect
	}
	return trial.Next(forecastMovesMax), nil
}

// forecasting waits until no other forecast is being computed. The caller must call release.
func (s *Server) forecasting(ctx context.Context) (release func(), err error) {
	select {
	case s.forecasts <- struct{}{}:
		return func() { <-s.forecasts }, nil
	case <-ctx.Done():
		return nil, api.NewProblem(api.Overloaded, "another forecast is being computed: retry in a moment")
	}
}

func renderForecast(o *whatif.Outlook) *api.Forecast {
	out := &api.Forecast{More: o.More}
	out.Causes = list(o.Groups, func(g whatif.Group) api.ForecastCause {
		out.Moves, out.Bytes = out.Moves+g.Moves, out.Bytes+g.Bytes
		return api.ForecastCause{Cause: string(g.Cause), Moves: g.Moves, Bytes: g.Bytes, Examples: list(g.Examples, renderForecastMove)}
	})
	return out
}
