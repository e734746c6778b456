package server

import (
	"cmp"
	"context"
	"crypto/sha256"
	"net/http"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Inputs of the routes of runners and orphans.
type (
	orphansRead struct {
		IDParam
		ReadParams
		PageParams
	}
	orphanWrite struct {
		IDParam
		WriteParams
		Chain string `path:"chain"`
	}
)

func (s *Server) addRunnerRoutes() {
	handle(s, route{method: http.MethodGet, path: "/v1/nodes/{id}/assignments", id: "get-assignments", summary: "The copies that a node must have and delete", kind: local}, s.getAssignments)
	handle(s, route{method: http.MethodPost, path: "/v1/nodes/{id}/reports", id: "post-reports", summary: "Report the state of a node's copies", kind: local, body: api.Reports{}, bodyMax: api.ReportsBytesMax}, s.postReports)
	handle(s, route{method: http.MethodGet, path: "/v1/nodes/{id}/orphans", id: "list-orphans", summary: "Copies kept until an operator adopts or deletes them", kind: read}, s.getOrphans)
	handle(s, route{
		method: http.MethodDelete, path: "/v1/nodes/{id}/orphans/{chain}", id: "purge-orphan", summary: "Delete such a copy",
		kind: write, body: api.Act{}, doc: routeDoc{text: needsReason},
	}, s.purgeOrphan)
}

// runnerOf returns the id and the runner of this node. It fails if the request is for another node, or
// this node has no external program.
func (s *Server) runnerOf(x *exchange, text string) (placement.NodeID, Runner, error) {
	id, err := nodeID("id", text)
	if err != nil {
		return "", nil, err
	}
	if fromPeer(x.r) && s.cfg.State.View().FeatureLevel < feature.LocalRunner {
		return id, oldRunner{s}, nil
	}
	if id != s.cfg.Leadership.Status().Node {
		return "", nil, s.wrongNode(x, id)
	}
	if s.cfg.Runner == nil {
		return "", nil, api.NewProblem(api.Forbidden, "node %s manages its copies itself: assignments and reports require --runner external", id)
	}
	return id, s.cfg.Runner, nil
}

// oldRunner handles requests forwarded by a node whose build is older than feature level 2.
type oldRunner struct{ s *Server }

// Asking implements [Runner].
func (oldRunner) Asking() func() { return func() {} }

// Report implements [Runner].
func (o oldRunner) Report(ctx context.Context, r placement.Report, _ time.Duration) (fsm.Result, error) {
	return o.s.propose(ctx, "report", (*fsm.Report)(&r))
}

// thisNode returns the id in the path of a request that only the node itself can answer.
func (s *Server) thisNode(x *exchange, text string) (placement.NodeID, error) {
	id, err := nodeID("id", text)
	if err == nil && id != s.cfg.Leadership.Status().Node {
		err = s.wrongNode(x, id)
	}
	return id, err
}

// wrongNode returns an error with the address of the node to ask.
func (s *Server) wrongNode(x *exchange, id placement.NodeID) error {
	v, err := s.own(x)
	if err != nil {
		return err
	}
	n := v.Node(id)
	if n == nil {
		return unknownNode(id)
	}
	p := api.NewProblem(api.WrongNode, "only node %s can answer this: ask it at %s", id, n.Addresses.HTTP)
	p.Node = &api.NodeAPI{ID: string(id), HTTP: n.Addresses.HTTP}
	return p
}

// listingRunner is a [Runner] whose program may pause its polls, to list its copies for the replacement of an
// unsaved one (docs/internals/rules.md#s18).
type listingRunner interface{ AllowListing() }

// getAssignments waits, if requested, for a change that affects the node.
func (s *Server) getAssignments(ctx context.Context, in *nodeRead) (*api.Assignments, error) {
	x := exchangeOf(ctx)
	id, runner, err := s.runnerOf(x, in.ID)
	if err != nil {
		return nil, err
	}
	defer runner.Asking()()
	v, err := s.catchUp(x)
	if err != nil {
		return nil, err
	}
	if x.blocking {
		if len(waitingCopies(v, id)) > 0 {
			x.wait = min(x.wait, replacementPoll)
		}
		scanned := placement.Revision(x.revision)
		v = s.await(ctx, x, v, x.revision, func(v *fsm.View) bool {
			if scanned > v.Revision {
				return false
			}
			changed := affects(v, id, scanned)
			scanned = v.Revision
			return changed
		})
	}
	s.stamp(x, v)
	if v.Node(id) == nil {
		return nil, unknownNode(id)
	}
	tasks := externalTasks(v, id, s.now(v))
	isReplacing := s.replacing.update(v, id)
	if r, ok := runner.(listingRunner); ok && tasks.WantInventory && isReplacing {
		r.AllowListing()
	}
	return renderTasks(tasks), nil
}

// affects reports whether a change after a revision may have changed a node's assignments.
func affects(v *fsm.View, id placement.NodeID, since placement.Revision) bool {
	found := false
	known := v.ChangedSince(since, func(c fsm.Change) bool {
		switch c.Kind {
		case fsm.ChangeChain:
			chain := v.Chain(placement.ChainID(c.ID))
			found = chain == nil || chain.Holder(id) != nil
		case fsm.ChangeNode:
			found = c.ID == string(id)
		case fsm.ChangeConfig:
			found = true // a restore guard or a drop grace may have changed
		default:
		}
		return !found
	})
	return found || !known
}

func renderTasks(d placement.Tasks) *api.Assignments {
	return &api.Assignments{
		Lineage: d.Lineage, Incarnation: uint64(d.Incarnation), Revision: uint64(d.Revision), Wanted: d.WantInventory,
		Assignments: list(d.List, func(a placement.Task) api.Assignment {
			return api.Assignment{
				Chain: string(a.Chain), Epoch: uint64(a.Epoch), Phase: a.Phase.String(), Content: renderContent(a.Content),
				Sources: list(a.Sources, renderSource),
				Spec:    api.SpecOf(&a.Spec), Deadline: api.ClusterTime(a.Deadline), First: a.First, Adopt: a.Adopt,
				Successors: list(a.Successors, renderSource), Cause: string(a.Cause),
			}
		}),
		Discard: list(d.Discard, func(c placement.Discard) api.CopyRef {
			return api.CopyRef{Chain: string(c.Chain), Epoch: uint64(c.Epoch)}
		}),
	}
}

// renderSource returns the service address of a source, if there is one, because external
// programs pull from each other.
func renderSource(s placement.Source) api.Source {
	return api.Source{Node: string(s.Node), Address: cmp.Or(s.Service, s.Address)}
}

func (s *Server) postReports(ctx context.Context, in *nodeWrite) (*api.ReportAnswer, error) {
	x := exchangeOf(ctx)
	id, runner, err := s.runnerOf(x, in.ID)
	if err != nil {
		return nil, err
	}
	var body api.Reports
	if err := x.decode(&body, false); err != nil {
		return nil, err
	}
	op, err := readReports(id, &body)
	if err != nil {
		return nil, err
	}
	if err := s.reportLoads(body.Load); err != nil {
		return nil, err
	}
	v, err := s.catchUp(x)
	if err != nil {
		return nil, err
	}
	if len(body.Load) > 0 && noNews(v, op) {
		return &api.ReportAnswer{Revision: uint64(v.Revision), Copies: []api.CopyAnswer{}}, nil
	}
	if op.Revision == 0 {
		op.Revision = v.Revision
	}
	refused := staleItems(v, op)
	r, err := runner.Report(ctx, *op, x.timeout)
	if err != nil {
		return nil, err
	}
	s.stampWrite(x, r)
	return &api.ReportAnswer{
		Revision: uint64(r.Revision),
		Copies: list(append(refused, r.Copies...), func(c fsm.CopyAnswer) api.CopyAnswer {
			return api.CopyAnswer{Chain: string(c.Chain), Epoch: uint64(c.Epoch), Verdict: string(c.Verdict)}
		}),
	}, nil
}

// staleItems returns the items that the state will ignore, because the copy is not assigned to the node
// under that epoch. For an inventory, the state returns the verdicts itself.
func staleItems(v *fsm.View, op *placement.Report) []fsm.CopyAnswer {
	if op.Inventory {
		return nil
	}
	known := map[placement.Discard]bool{} // unlisted copies, which may be reported as dropped
	v.UnlistedCopies(op.Node, func(c fsm.UnlistedCopy) bool {
		known[placement.Discard{Chain: c.Chain, Epoch: c.Epoch}] = true
		return true
	})
	var out []fsm.CopyAnswer
	for _, item := range op.Items {
		if c := v.Chain(item.Chain); c != nil {
			if h := c.Holder(op.Node); h != nil && h.Epoch == item.Epoch {
				continue
			}
		}
		if item.Phase != placement.ReportDropped || !known[placement.Discard{Chain: item.Chain, Epoch: item.Epoch}] {
			out = append(out, fsm.CopyAnswer{Chain: item.Chain, Epoch: item.Epoch, Verdict: fsm.CopyVerdict(api.StaleEpoch)})
		}
	}
	return out
}

// readReports converts the body to an operation. The items of a partial inventory must be in its range.
func readReports(id placement.NodeID, body *api.Reports) (*placement.Report, error) {
	op := &placement.Report{
		Node: id, Lineage: body.Lineage, Incarnation: placement.Incarnation(body.Incarnation),
		Revision: placement.Revision(body.Revision), Inventory: body.Inventory, NoSpace: body.NoSpace,
	}
	for _, bound := range []struct {
		field, text string
		into        *placement.ChainID
	}{{"after", body.After, &op.After}, {"until", body.Until, &op.Until}} {
		if bound.text == "" {
			continue
		}
		if !body.Inventory {
			return nil, api.InvalidField(bound.field, "%s: only allowed for an inventory", bound.field)
		}
		var err error
		if *bound.into, err = chainID(bound.field, bound.text); err != nil {
			return nil, err
		}
	}
	if op.Until != "" && op.Until <= op.After {
		return nil, api.InvalidField("until", "until: %s must be greater than after, which is %s", op.Until, op.After)
	}
	for i := range body.Reports {
		item, err := readReport(&body.Reports[i])
		if err == nil && op.Inventory && (item.Chain <= op.After || op.Until != "" && item.Chain > op.Until) {
			err = errorf("chain: %s must be greater than after and at most until", item.Chain)
		}
		if err != nil {
			return nil, api.InvalidField("reports", "reports[%d]: %v", i, err)
		}
		op.Items = append(op.Items, item)
	}
	return op, nil
}

func readReport(in *api.Report) (placement.ReportItem, error) {
	id, err := placement.ParseChainID(in.Chain)
	if err != nil {
		return placement.ReportItem{}, err //nolint:wrapcheck // complete
	}
	phase := placement.ReportPhase(in.Phase)
	switch phase {
	case placement.ReportPulling, placement.ReportReady, placement.ReportFailed, placement.ReportDropped, placement.ReportLost, placement.ReportKept:
	default:
		return placement.ReportItem{}, errorf("phase: %.40q is unknown: use pulling, ready, failed, dropped, lost or kept", in.Phase)
	}
	if in.Successor != "" {
		if _, err := placement.ParseNodeID(string(in.Successor)); err != nil || phase != placement.ReportKept {
			return placement.ReportItem{}, errorf("successor: %.80q is not allowed: it must be a node id, with phase kept", in.Successor)
		}
	}
	if len(in.SHA256) > 2*sha256.Size {
		return placement.ReportItem{}, errorf("sha256: %.80q is not a hexadecimal SHA-256", in.SHA256)
	}
	if in.SizeBytes < 0 || in.BytesDone < 0 || in.BytesTotal < 0 {
		return placement.ReportItem{}, errorf("sizes must not be negative")
	}
	return placement.ReportItem{
		Chain: id, Epoch: placement.Epoch(in.Epoch), Phase: phase, SHA256: string(in.SHA256),
		SizeBytes: in.SizeBytes, BytesDone: in.BytesDone, BytesTotal: in.BytesTotal, Error: oneLine(string(in.Error)),
		Successor: placement.NodeID(in.Successor),
		// The protocol of runners has the code in the error.
		NoSpace: phase == placement.ReportFailed && strings.Contains(string(in.Error), string(api.NoSpace)+": "),
	}, nil
}

func (s *Server) getOrphans(ctx context.Context, in *orphansRead) (*api.OrphanList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	v, n, err := s.nodeOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	out := &api.OrphanList{Orphans: []api.Orphan{}}
	v.UnlistedCopies(n.ID, func(c fsm.UnlistedCopy) bool {
		if !c.Unadopted() || string(c.Chain) <= in.After {
			return true
		}
		// A page must end between two chains, because the cursor has no epoch.
		if last := len(out.Orphans) - 1; last+1 >= limit && out.Orphans[last].Chain != string(c.Chain) {
			out.Next = api.NullString(out.Orphans[last].Chain)
			return false
		}
		out.Orphans = append(out.Orphans, api.Orphan{
			Chain: string(c.Chain), Epoch: uint64(c.Epoch), SHA256: api.NullString(c.SHA256), SizeBytes: c.SizeBytes,
			Foreign: c.Foreign, ChainExists: v.Chain(c.Chain) != nil, Data: c.Data,
			Doubted: c.Doubted && c.Expires == placement.Never, Expires: api.ClusterTime(c.Expires),
		})
		return true
	})
	return out, nil
}

func (s *Server) purgeOrphan(ctx context.Context, in *orphanWrite) (*api.Done, error) {
	x := exchangeOf(ctx)
	node, err := nodeID("id", in.ID)
	if err != nil {
		return nil, err
	}
	chain, err := chainID("chain", in.Chain)
	if err != nil {
		return nil, err
	}
	var body api.Act
	if err := x.decode(&body, true); err != nil {
		return nil, err
	}
	reason, err := x.requiredReason(body.Reason, "deleting an orphan")
	if err != nil {
		return nil, err
	}
	return s.commit(ctx, reason, &fsm.PurgeOrphan{Node: node, Chain: chain})
}
