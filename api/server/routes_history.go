package server

import (
	"cmp"
	"context"
	"net/http"
	"slices"
	"strconv"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/story"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Inputs of the routes about moves and decisions.
type (
	movesRead struct {
		ReadParams
		PageParams
	}
	decisionsRead struct {
		ReadParams
		PageParams
		PeriodParams
		Chain string `query:"chain"`
		Node  string `query:"node" doc:"source or target, or the node that changed; a worker is POOL:SESSION"`
		Pool  string `query:"pool"`
		Cause string `query:"cause" doc:"forced, repair, drain, constraint, excess, balance or owner"`
	}
)

func (s *Server) addHistoryRoutes() {
	s.addStoryRoute()
	handle(s, route{method: http.MethodGet, path: "/v1/moves", id: "list-moves", summary: "List the open moves", kind: read}, s.getMoves)
	handle(s, route{method: http.MethodGet, path: "/v1/decisions", id: "list-decisions", summary: "List decisions, newest first", kind: read}, s.getDecisions)
	handle(s, route{method: http.MethodGet, path: "/v1/audit", id: "list-acts", summary: "List what people and programs changed, newest first", kind: read}, s.getAudit)
	handle(s, route{method: http.MethodGet, path: "/v1/chains/{id}/explain", id: "explain-chain", summary: "What the scheduler would do with a chain now, and why", kind: leaderOnly}, s.explain)
}

func (s *Server) getMoves(ctx context.Context, in *movesRead) (*api.MoveList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	after, err := number("after", in.After)
	if err != nil {
		return nil, err
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.MoveList{Moves: []api.Move{}}
	for _, id := range s.health.Moving(v) {
		c := v.Chain(id)
		if c == nil {
			continue // deleted in a later view
		}
		for i := range c.Moves {
			if m := &c.Moves[i]; uint64(m.ID) > after {
				out.Moves = append(out.Moves, renderMove(id, m))
			}
		}
	}
	slices.SortFunc(out.Moves, func(a, b api.Move) int { return cmp.Compare(a.ID, b.ID) })
	if len(out.Moves) > limit {
		out.Moves = out.Moves[:limit]
		out.Next = api.NullString(strconv.FormatUint(out.Moves[limit-1].ID, 10))
	}
	return out, nil
}

func (s *Server) getDecisions(ctx context.Context, in *decisionsRead) (*api.DecisionList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	w, err := in.walk(in.After)
	if err != nil {
		return nil, err
	}
	if err := in.check(); err != nil {
		return nil, err
	}
	sel, err := selectChains("", in.Pool)
	if err != nil {
		return nil, err
	}
	w.Kind = fsm.ChangedRecords
	for _, word := range []string{in.Chain, in.Node, in.Cause} {
		if word != "" {
			w.Words = append(w.Words, word)
		}
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.DecisionList{Decisions: []api.Decision{}}
	out.Gaps = newest(s, v, w, decisionsOf(v), func(r *story.Record) bool {
		if goesOn, wanted := within(&w, r.Revision, r.Wall); !wanted || !in.matches(&r.Decision) || !sel.covers(r.Decision.Pool()) {
			return goesOn
		}
		if len(out.Decisions) == limit {
			out.Next = api.NullString(strconv.FormatUint(out.Decisions[limit-1].Revision, 10))
			return false
		}
		d := renderDecision(*r)
		d.FromName = workerName(v, r.Decision.From)
		d.ToName = cmp.Or(d.ToName, workerName(v, r.Decision.To))
		out.Decisions = append(out.Decisions, d)
		return true
	})
	return out, nil
}

// workerName returns the name of a session, or "" if that has ended or is a node.
func workerName(v *fsm.View, node placement.NodeID) string {
	if w := v.WorkerAt(node); w != nil {
		return w.Name
	}
	return ""
}

// check validates the filter.
func (d *decisionsRead) check() error {
	if d.Chain != "" {
		if _, err := chainID("chain", d.Chain); err != nil {
			return err
		}
	}
	if d.Node != "" {
		if _, err := ownerID("node", d.Node); err != nil {
			return err
		}
	}
	switch placement.Cause(d.Cause) {
	case "", placement.CauseForced, placement.CauseRepair, placement.CauseDrain,
		placement.CauseConstraint, placement.CauseExcess, placement.CauseBalance, placement.CauseOwner:
		return nil
	}
	return api.InvalidField("cause", "cause: %.40q is unknown: use forced, repair, drain, constraint, excess, balance or owner", d.Cause)
}

func (d *decisionsRead) matches(r *placement.Decision) bool {
	return (d.Chain == "" || d.Chain == string(r.Chain)) &&
		(d.Node == "" || d.Node == string(r.From) || d.Node == string(r.To)) &&
		(d.Cause == "" || d.Cause == string(r.Cause))
}
