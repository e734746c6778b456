package server

import (
	"context"
	"encoding/json"
	"slices"
	"strconv"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/text/story"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
)

// History is what a node remembers of the log, for longer than the replicated state.
type History interface {
	Walk(w fsm.Walk)
}

// records says where decisions or acts are kept.
type records[T any] struct {
	entry    func(*fsm.Entry) []T
	state    func(before placement.Revision, visit func(*T) bool) // the newest ones, in the replicated state
	revision func(*T) placement.Revision
}

func decisionsOf(v *fsm.View) records[story.Record] {
	return records[story.Record]{
		entry: story.Records,
		state: func(before placement.Revision, visit func(*story.Record) bool) {
			v.Decisions(before, func(r *placement.Record) bool { return visit(&story.Record{Record: r}) })
		},
		revision: func(r *story.Record) placement.Revision { return r.Revision },
	}
}

func actsOf(v *fsm.View) records[fsm.Act] {
	return records[fsm.Act]{
		func(e *fsm.Entry) []fsm.Act { return e.Acts }, v.Acts,
		func(a *fsm.Act) placement.Revision { return a.Revision },
	}
}

// newest passes decisions or acts, newest first, until visit returns false. Where the node's
// own history has a gap, it passes what the replicated state still has. It returns the gaps.
func newest[T any](s *Server, v *fsm.View, w fsm.Walk, all records[T], visit func(*T) bool) []api.Gap {
	gaps := []api.Gap{}
	if s.cfg.History == nil {
		all.state(w.Below, visit)
		return gaps
	}
	w.Entry = func(e *fsm.Entry) bool {
		list := all.entry(e)
		for i := len(list) - 1; i >= 0 && e.Index <= v.Index; i-- {
			if !visit(&list[i]) {
				return false
			}
		}
		return true
	}
	w.Gap = func(g fsm.Gap) bool {
		imported := g.Base < v.Imported() && g.Revision >= v.Imported()
		switch {
		case imported: // all that is older happened in another cluster, or has been renumbered
			g.Base, g.Began = 0, time.Time{}
		case w.Below != 0 && g.Base >= w.Below:
			return true
		}
		gap := api.Gap{Until: g.Ended}
		if !g.Began.IsZero() {
			gap.After = &g.Began
		}
		if imported || !g.LineageChanged { // a restore leaves nothing out, but only the state has its act
			gaps = append(gaps, gap)
		}
		goesOn := true
		all.state(g.Revision+1, func(r *T) bool {
			if all.revision(r) <= g.Base {
				return false
			}
			goesOn = visit(r)
			return goesOn
		})
		return goesOn && !imported
	}
	s.cfg.History.Walk(w)
	return gaps
}

// moment parses a time that is not in the future. An empty text is the zero time.
func moment(field, text string) (time.Time, error) {
	if text == "" {
		return time.Time{}, nil
	}
	now := time.Now()
	at, err := units.ParseTime(text, now)
	if err != nil {
		return at, api.InvalidField(field, "%s: %v", field, err)
	}
	if at.After(now.Add(time.Minute)) { // clocks differ
		return at, api.InvalidField(field, "%s: %s is in the future", field, at.UTC().Format(time.RFC3339))
	}
	return at, nil
}

// undo returns a chain or node as it was at the given time: its state before the first later
// change, or its present state if it has not changed since. If a missing part of the history
// may contain that change, undo also returns the gap.
func undo[K ~string, V any](h History, w fsm.Walk, id K, now *V, last func(*V) placement.Revision, of func(*fsm.Entry) []fsm.Earlier[K, V]) (*V, *fsm.Gap) {
	was := now
	var gap *fsm.Gap
	w.Words = []string{string(id)}
	w.Entry = func(e *fsm.Entry) bool {
		for _, change := range slices.Backward(of(e)) {
			if change.ID == id {
				was, gap = change.Was, nil
			}
		}
		return true
	}
	w.Gap = func(g fsm.Gap) bool {
		if was == nil || last(was) > g.Base {
			gap = &g
		}
		return true
	}
	h.Walk(w)
	return was, gap
}

// chainAt returns a chain as the API showed it at an earlier time. Unlike then, restarted
// nodes count as having confirmed their copies, an unplaceable chain is under, and the owner is
// missing.
func (s *Server) chainAt(v *fsm.View, id placement.ChainID, at time.Time) (*api.Chain, error) {
	if s.cfg.History == nil {
		return nil, noHistory(nil)
	}
	c, gap := undo(s.cfg.History, fsm.Walk{Since: at, Kind: fsm.ChangedChains}, id, v.Chain(id),
		func(c *placement.Chain) placement.Revision { return c.Revision },
		func(e *fsm.Entry) []fsm.Earlier[placement.ChainID, placement.Chain] { return e.Chains })
	if gap != nil {
		return nil, noHistory(gap)
	}
	if c == nil {
		return nil, api.NewProblem(api.UnknownChain, "chain %s did not exist at %s", id, at.UTC().Format(time.RFC3339))
	}
	nodes := map[placement.NodeID]*placement.Node{}
	for i := range c.Holders {
		h := &c.Holders[i]
		n, gap := undo(s.cfg.History, fsm.Walk{Since: at, Kind: fsm.ChangedNodes}, h.Node, v.Node(h.Node),
			func(n *placement.Node) placement.Revision { return n.Revision },
			func(e *fsm.Entry) []fsm.Earlier[placement.NodeID, placement.Node] { return e.Nodes })
		if gap != nil {
			return nil, noHistory(gap)
		}
		if n != nil {
			nodes[h.Node] = n
		}
	}
	return new(renderPast(s.viewAt(v, nodes, at), c)), nil
}

// noHistory returns the error for a time that a gap hides. nil = there is no history at all.
func noHistory(g *fsm.Gap) error {
	switch {
	case g == nil:
		return api.InvalidField("at", "at: this node keeps no history")
	case g.Began.IsZero():
		return api.InvalidField("at", "at: the history of this node begins at %s", g.Ended.Format(time.RFC3339))
	}
	return api.InvalidField("at", "at: this node has no history from %s to %s, so it cannot tell; ask another node with --consistency stale",
		g.Began.Format(time.RFC3339), g.Ended.Format(time.RFC3339))
}

// viewAt returns a view for [renderPast], with the nodes of an earlier time.
func (s *Server) viewAt(v *fsm.View, nodes map[placement.NodeID]*placement.Node, at time.Time) *fsm.View {
	past := *v
	past.Nodes, past.Now = placement.TableOf(nodes), clusterTimeAt(s.cfg.History, v, at)
	past.Owners = nil // the history has them only as decisions
	return &past
}

// renderPast renders a chain without the fields whose changes are not in the history.
func renderPast(past *fsm.View, c *placement.Chain) api.Chain {
	c = c.Clone()
	c.Foreign = nil
	for i := range c.Holders {
		c.Holders[i].Unconfirmed = false
	}
	return renderChainAs(past, c, past.CopyHealth(c))
}

// clusterTimeAt returns the cluster time at a wall time, from the last decision before it.
func clusterTimeAt(h History, v *fsm.View, at time.Time) placement.Time {
	now := v.Now.Add(-time.Since(at))
	h.Walk(fsm.Walk{
		Until: at,
		Entry: func(e *fsm.Entry) bool {
			if e.Wall.After(at) {
				return true
			}
			now = e.At.Add(at.Sub(e.Wall))
			return false
		},
		Gap: func(fsm.Gap) bool { return true },
	})
	return now
}

type actsRead struct {
	ReadParams
	PageParams
	PeriodParams
	Actor string `query:"actor" doc:"only what this person or program did"`
}

func (s *Server) getAudit(ctx context.Context, in *actsRead) (*api.ActList, error) {
	limit, err := pageLimit(in.Limit)
	if err != nil {
		return nil, err
	}
	w, err := in.walk(in.After)
	if err != nil {
		return nil, err
	}
	w.Kind = fsm.ChangedActs
	if in.Actor != "" {
		w.Words = []string{in.Actor}
	}
	v, err := s.view(ctx)
	if err != nil {
		return nil, err
	}
	out := &api.ActList{Acts: []api.ActRecord{}}
	out.Gaps = newest(s, v, w, actsOf(v), func(a *fsm.Act) bool {
		if goesOn, wanted := within(&w, a.Revision, a.Wall); !wanted || in.Actor != "" && in.Actor != a.Actor {
			return goesOn
		}
		if len(out.Acts) == limit {
			out.Next = api.NullString(strconv.FormatUint(out.Acts[limit-1].Revision, 10))
			return false
		}
		out.Acts = append(out.Acts, renderAct(a))
		return true
	})
	return out, nil
}

// PeriodParams select a part of the history by time.
type PeriodParams struct {
	Since string `query:"since" doc:"only after this time: RFC 3339, or a duration ago such as 2h"`
	Until string `query:"until" doc:"only up to this time"`
}

// walk returns the part of the history that a page begins with.
func (p *PeriodParams) walk(after string) (w fsm.Walk, err error) {
	below, err := number("after", after)
	if err == nil {
		w.Since, err = moment("since", p.Since)
	}
	if err == nil {
		w.Until, err = moment("until", p.Until)
	}
	w.Below = placement.Revision(below)
	return w, err
}

// within reports whether a record belongs to the walk, and whether older ones may.
func within(w *fsm.Walk, at placement.Revision, wall time.Time) (goesOn, wanted bool) {
	if !w.Since.IsZero() && !wall.After(w.Since) {
		return false, false
	}
	return true, (w.Below == 0 || at < w.Below) && (w.Until.IsZero() || !wall.After(w.Until))
}

func renderAct(a *fsm.Act) api.ActRecord {
	return api.ActRecord{
		Revision: uint64(a.Revision), Actor: a.Actor, Reason: a.Reason, Act: a.Act, Target: api.NullString(a.Target),
		Before: object(a.Before), After: object(a.After), ClusterTime: api.ClusterTime(a.At), WallTime: a.Wall.UTC(),
	}
}

// object decodes a JSON object. The state machine writes only valid ones.
func object(text string) map[string]any {
	fields := map[string]any{}
	if json.Unmarshal([]byte(text), &fields) != nil {
		return map[string]any{}
	}
	return fields
}
