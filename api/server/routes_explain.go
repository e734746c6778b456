package server

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// explainRead is the input of GET /v1/chains/{id}/explain.
type explainRead struct {
	IDParam
	ReadParams
	Node string `query:"node" doc:"explain the chain for this node only"`
}

func (s *Server) explain(ctx context.Context, in *explainRead) (*api.Explanation, error) {
	v, c, err := s.chainOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	if c.Spec.Pool != "" {
		return s.explainInPool(ctx, v, c, in.Node)
	}
	var e scheduler.Explanation
	if in.Node == "" {
		s.explainWithScorer(ctx, v, func(in scheduler.Input) { e, _ = scheduler.Explain(in, c.ID) })
		return s.explanationOf(v, c, &e), nil
	}
	node, err := nodeID("node", in.Node)
	if err != nil {
		return nil, err
	}
	if v.Node(node) == nil {
		return nil, unknownNode(node)
	}
	s.explainWithScorer(ctx, v, func(in scheduler.Input) { e, _ = scheduler.ExplainPair(in, c.ID, node) })
	return s.explanationOf(v, c, &e), nil
}

// explanationOf renders the scheduler's explanation, and adds the owner.
func (s *Server) explanationOf(v *fsm.View, c *placement.Chain, e *scheduler.Explanation) *api.Explanation {
	out, known := renderExplanation(e), s.known(v)
	out.Owner, out.Vacant = renderOwner(v, c, known)
	explainPrimary(out, v, c, known)
	return out
}

// explainInPool says why a chain of a pool has its owner and keeps it, or why it has none.
func (s *Server) explainInPool(
	ctx context.Context, v *fsm.View, c *placement.Chain, node string,
) (*api.Explanation, error) {
	e, err := s.scoresInPool(ctx, v, c, node)
	if err != nil {
		return nil, err
	}
	why := ""
	if s.cfg.PoolLeader != nil {
		why = s.cfg.PoolLeader.WhyPoolChain(c.ID)
	}
	o := v.Owner(c.ID)
	switch {
	case o.Vacant() && len(e.Gates) > 0 && e.Gates[len(e.Gates)-1].Value == scoring.FaultNoRefusal:
		e.Text = e.Gates[len(e.Gates)-1].Text
	case o.Vacant():
		e.Text = "it has no owner: " + cmp.Or(why, v.WhyVacant(c))
	case scorerDecides(&e) || (why == "" && len(e.Gates) > 0):
		e.Text = fmt.Sprintf("worker %s %s; %s", o.Node, whyGranted(v, o), e.Text)
	default:
		e.Text = strings.TrimSuffix(fmt.Sprintf("worker %s %s; %s", o.Node, whyGranted(v, o), why), "; ")
	}
	if n := chainindex.GivenUp(o, s.now(v)); n > 1 {
		e.Text += fmt.Sprintf("; it was given up %d times lately: see the logs of the workers", n)
	}
	out, chain := s.explanationOf(v, c, &e), renderChain(v, c)
	out.Pool = api.NullString(c.Spec.Pool)
	out.Spec = &chain.Spec
	out.Load = chain.Load
	out.Quarantine = chain.Quarantine
	for _, rated := range [][]api.Candidate{out.Holders, out.Candidates} {
		for i := range rated {
			rated[i].Name = v.WorkerAt(placement.NodeID(rated[i].Node)).Name
		}
	}
	return out, nil
}

// scoresInPool returns the scheduler's explanation if the scorer places the chain's pool, or else an empty one.
func (s *Server) scoresInPool(
	ctx context.Context, v *fsm.View, c *placement.Chain, node string,
) (scheduler.Explanation, error) {
	none := scheduler.Explanation{Chain: c.ID, Action: scheduler.ActionNone}
	switch scored := v.Pool(c.Spec.Pool).Policy().Scored; {
	case !scored && node != "":
		return none, api.InvalidField("node", "node: chain %s belongs to pool %s, and has no copy on any node",
			c.ID, c.Spec.Pool)
	case !scored:
		return none, nil
	}
	e, ok := none, false
	s.explainWithScorer(ctx, v, func(in scheduler.Input) {
		e, ok = scheduler.ExplainInPool(in, c.ID, placement.NodeID(node))
	})
	if !ok {
		return none, api.InvalidField("node",
			"node: %.80q is no session of pool %s; to list them: holdfast pool show %[2]s", node, c.Spec.Pool)
	}
	return e, nil
}

// scorerDecides reports whether the scheduler's gates say why a chain of a pool stays or moves. Otherwise the
// rules for all pools do, and the leader knows better.
func scorerDecides(e *scheduler.Explanation) bool {
	i := slices.IndexFunc(e.Gates, func(g scheduler.Gate) bool { return !g.Pass })
	if i < 0 {
		return len(e.Gates) > 0
	}
	return e.Gates[i].Name != scheduler.GatePool && e.Gates[i].Name != scheduler.GateLeaving
}

// whyGranted says how a worker came by a chain, if the state still has that decision. It directly
// follows the token.
func whyGranted(v *fsm.View, o *placement.Owner) string {
	switch r := v.Decision(placement.Revision(o.Token) + 1); {
	case r == nil || r.Decision.Chain != o.Chain:
		return "owns it"
	case r.Decision.Reason.Name == placement.ReasonFirstUse:
		return "got it at the first use of its key"
	case r.Decision.Reason.Name == placement.ReasonSuccessor:
		return "got it from its last owner"
	case r.Decision.Reason.Name == placement.ReasonRegranted:
		return "got it back after its lease had lapsed"
	case v.Pool(o.Pool).Policy().Scored:
		return "got it when it was vacant"
	}
	return "got it when it was vacant, as the worker that owned least"
}

func renderExplanation(e *scheduler.Explanation) *api.Explanation {
	return &api.Explanation{
		Chain: string(e.Chain), Action: string(e.Action), Cause: api.NullString(e.Cause), Text: e.Text,
		Gates: list(e.Gates, func(g scheduler.Gate) api.Gate {
			return api.Gate{
				Name: g.Name, Cause: api.NullString(g.Cause), Pass: g.Pass, Value: api.NullString(g.Value), Limit: api.NullString(g.Limit), Text: g.Text,
			}
		}),
		Holders: list(e.Holders, renderRating), Candidates: list(e.Candidates, renderRating),
		WouldChange: texts(e.WouldChange), Goal: renderGoal(e.Goal),
	}
}

func renderGoal(g *scheduler.DecidingGoal) *api.DecidingGoal {
	if g == nil {
		return nil
	}
	return &api.DecidingGoal{
		Goal: g.Goal, Axis: g.Axis, Node: string(g.Node), Found: g.Found, Other: api.NullString(g.Other), OtherFound: api.NullString(g.OtherFound),
	}
}

func renderRating(st scheduler.NodeRating) api.Candidate {
	return api.Candidate{
		Node: string(st.Node), Eligible: st.Eligible, Code: api.NullString(st.Code), Why: api.NullString(st.Why),
		Score: renderScore(st.Score), Limiting: api.NullString(st.Limiting),
		Axes: list(st.Axes, func(a scheduler.Axis) api.Axis {
			return api.Axis{Name: a.Name, Value: new(a.Value), Input: api.NullString(a.Input), Goal: a.Goal()}
		}),
	}
}

func (s *Server) explainNode(ctx context.Context, in *nodeRead) (*api.NodeExplanation, error) {
	v, n, err := s.nodeOr404(ctx, in.ID)
	if err != nil {
		return nil, err
	}
	var e scheduler.NodeExplanation
	s.explainWithScorer(ctx, v, func(in scheduler.Input) { e, _ = scheduler.ExplainNode(in, n.ID) })
	group := func(g scheduler.ChainGroup) api.ChainGroup {
		return api.ChainGroup{Chains: g.Chains, Action: string(g.Action), Cause: api.NullString(g.Cause), Gate: api.NullString(g.Gate), Code: api.NullString(g.Code), Example: string(g.Example), Text: g.Text}
	}
	return &api.NodeExplanation{
		Node: string(e.Node), Open: e.Open, Text: api.NullString(e.Text), Held: list(e.Held, group), Others: list(e.Others, group),
		Trouble: api.NullString(s.findingsInput(v, s.bareStatus(v)).Explain(string(n.ID))),
	}, nil
}
