package server

import (
	"context"
	"fmt"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/api/server/internal/chainindex"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/primaries"
	"github.com/holdfast-cluster/holdfast/internal/replicas/status"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

// known returns what this node knows about the copies of databases: nothing, unless it leads.
func (s *Server) known(v *fsm.View) status.Known {
	if s.cfg.Standings == nil || v.FeatureLevel < placement.ReplicationLevel || !s.cfg.Leadership.Status().IsLeader {
		return status.Known{}
	}
	return status.Known{Standings: s.cfg.Standings(), Now: s.now(v)}
}

// eachAcked visits the databases by id.
func (s *Server) eachAcked(v *fsm.View, visit func(*status.Chain)) {
	known := s.known(v)
	for _, id := range s.health.WithAcks(v) {
		if c := known.Of(&v.View, v.Chain(id)); c != nil {
			visit(c)
		}
	}
}

// renderReplication returns what the state has of a database, or nil. r may be nil.
func renderReplication(r *placement.Replication) *api.Replication {
	if r == nil {
		return nil
	}
	return &api.Replication{
		Members:  list(r.Members, func(m placement.Member) string { return string(m.Node) }),
		Revision: uint64(r.Revision), Seal: r.Seal,
	}
}

// addStandings adds what only the leader knows to an answer about one chain.
func addStandings(to *api.Chain, v *fsm.View, c *placement.Chain, known status.Known) {
	if x := known.Of(&v.View, c); x != nil && known.Standings != nil {
		x.Render(to.Replication)
		to.Owner, to.Vacant = renderOwner(v, c, known)
	}
}

// replicationStatus returns the status of the databases, or nil if there is none. A follower has
// what the leader last told it: see askLeader.
func (s *Server) replicationStatus(v *fsm.View, told *api.ReplicationStatus) *api.ReplicationStatus {
	ids := s.health.WithAcks(v)
	known := s.known(v)
	switch {
	case len(ids) == 0 || s.staleState(v, "") != "":
		return nil
	case known.Standings == nil:
		return told
	}
	out := known.Survey(&v.View, ids).Status
	out.LeftBehind = status.LeftBehind(v, ids)
	return &out
}

// setReplication completes a status that has none yet. r may be nil.
func setReplication(status *api.ClusterStatus, r *api.ReplicationStatus) {
	if status.Replication = r; r != nil {
		status.Chains.Unwritable = min(r.Unwritable, status.Chains.Healthy) // a follower has two moments
		status.Chains.Healthy -= status.Chains.Unwritable
	}
}

// checkRemoval refuses to remove a node whose seal may be needed, or one that runs and is still a member.
func (s *Server) checkRemoval(ctx context.Context, node placement.NodeID, allowLoss bool) error {
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil || allowLoss || v.Node(node) == nil || v.Answered(exchangeOf(ctx).request.Key) {
		return err
	}
	n := v.Node(node)
	runs := v.RemovableRunning(n)
	if !runs && n.State != placement.NodeDead && n.State != placement.NodeLeft {
		return nil // the state machine refuses it
	}
	s.eachAcked(v, func(c *status.Chain) {
		switch why := c.WhySealNeeded(node); {
		case err != nil:
		case runs && c.IsMember(node):
			err = api.NewProblem(api.NodeNotEmpty, "node %s is still a member of chain %s; to wait until it has left: "+
				"holdfast node drain %[1]s --wait", node, c.ID)
		case why != "":
			err = api.NewProblem(api.SealsMissing, "chain %s needs the seal of node %s, because %s; start the node again. "+
				"Only if its disk is lost for good, add --allow-data-loss and a reason, and then run: holdfast chain grant %[1]s",
				c.ID, node, why)
		}
	})
	return err
}

// addWaiting adds the copies to a drain that wait for replication.
func (s *Server) addWaiting(to *api.Drain, v *fsm.View, node placement.NodeID) {
	s.eachAcked(v, func(c *status.Chain) {
		if c.IsMember(node) {
			to.Members++
		}
		if why := c.WhyStays(node); why != "" && len(to.Waiting) < chainindex.ExplainedMax {
			to.Waiting = append(to.Waiting, api.WaitingCopy{Chain: string(c.ID), Why: why})
		}
	})
}

// explainPrimary adds why a database has its primary, and what waits for its replicas.
func explainPrimary(to *api.Explanation, v *fsm.View, c *placement.Chain, known status.Known) {
	x, o := known.Of(&v.View, c), v.Owner(c.ID)
	if x == nil {
		return
	}
	to.Waits, to.Replication = x.Waits(), renderReplication(o.Replication)
	if known.Standings != nil {
		x.Render(to.Replication)
	}
	if o.Vacant() {
		return
	}
	to.Primary = api.NullString(fmt.Sprintf("%s %s", o.Node, whyPrimary(v, o)))
}

// whyPrimary says how a copy became the primary. If the state still has that decision, it follows the token
// and the change of the chain.
func whyPrimary(v *fsm.View, o *placement.Owner) string {
	switch r := v.Decision(placement.Revision(o.Token) + 2); {
	case r != nil && r.Decision.Chain == o.Chain && r.Decision.Reason.Name == placement.ReasonAllowDataLoss:
		return "was granted the chain without proof that it had every write: " + r.Decision.Reason.Detail
	case r != nil && r.Decision.Chain == o.Chain && r.Decision.Reason.Name == placement.ReasonSuccessor:
		return "was the successor in a hand-over: " + r.Decision.Reason.Detail
	case r != nil && r.Decision.Chain == o.Chain:
		return "was chosen: " + r.Decision.Reason.Detail
	case o.Replication.From == nil:
		return "was granted the chain by an operator, without a position"
	}
	return "was granted the chain at position " + o.Replication.From.String()
}

// nextMember returns the member to which a database is handed over: the named one, or else the best
// of those that are caught up (docs/internals/rules.md#r5).
func (s *Server) nextMember(
	v *fsm.View, scored *placement.View, c *placement.Chain, to placement.NodeID,
) (placement.NodeID, placement.Verdict) {
	known := s.known(v)
	if v.Owner(c.ID).Vacant() {
		return "", placement.Refuse(placement.NoOwner, "chain %s has no owner now: %s", c.ID, known.WhyVacant(&v.View, c))
	}
	fit := func(node placement.NodeID) placement.Verdict {
		if verdict := v.MayOwn(c, node); !verdict.OK() {
			return verdict
		}
		_, verdict := v.MaySucceed(c, node, known.Standings, known.Now)
		return verdict
	}
	if to != "" {
		return to, fit(to)
	}
	if next := scored.Successor(c, func(n *placement.Node) int {
		if !fit(n.ID).OK() || s.serviceDown(n) {
			return -1
		}
		return v.OwnedOn(n.ID).Len() + 1
	}); next != nil {
		return next.ID, placement.Verdict{}
	}
	text := fmt.Sprintf("no other node can own chain %s now", c.ID)
	for _, m := range v.Replication(c.ID).Members {
		if verdict := fit(m.Node); m.Node != v.Owner(c.ID).Node && !verdict.OK() {
			text += "; " + verdict.Detail
		}
	}
	return "", placement.Refuse(placement.IneligibleTarget, "%s", text)
}

func (s *Server) addGrantRoute() {
	doc := chainDoc(http.StatusOK)
	doc.text = "Without allow_data_loss, it changes nothing, and the refusal says what may be lost. " +
		"With it, the request needs a reason and the role admin."
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains/{id}/grant", id: "grant-chain", kind: write, body: api.GrantRequest{},
		summary: "Give a vacant database a primary, although seals are missing", doc: doc,
	}, s.grantChain)
}

// grantChain is the operator's grant (docs/internals/rules.md#r7).
func (s *Server) grantChain(ctx context.Context, in *chainWrite) (*api.Chain, error) {
	x := exchangeOf(ctx)
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.GrantRequest
	if err := x.decode(&body, true); err != nil {
		return nil, err
	}
	var to placement.NodeID
	if body.To != "" {
		if to, err = nodeID("to", string(body.To)); err != nil {
			return nil, err
		}
	}
	reason, err := x.lossReason(body.Reason, body.AllowDataLoss)
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(placement.ReplicationLevel, "a grant"); err != nil {
		return nil, err
	}
	op, warnings, err := s.awaitGrant(ctx, id, to, &body)
	if err != nil {
		return nil, err
	}
	out, err := s.changeChain(ctx, id, reason, op)
	if err != nil {
		return nil, err
	}
	out.Warnings = warnings
	return out, nil
}

// sealsEvery is the pause between two looks at the seals, which arrive without a log entry.
const sealsEvery = 50 * time.Millisecond

// awaitGrant returns the operation of a grant, and warnings. It waits for a while for the seals of live nodes.
func (s *Server) awaitGrant(
	ctx context.Context, id placement.ChainID, to placement.NodeID, asked *api.GrantRequest,
) (*fsm.GrantPrimary, []string, error) {
	x := exchangeOf(ctx)
	for until := time.Now().Add(min(x.timeout/3, placement.LagSmall)); ; {
		v, err := s.cfg.State.Read(ctx, false)
		if err != nil {
			return nil, nil, err
		}
		c, known := v.Chain(id), s.known(v)
		switch {
		case v.Answered(x.request.Key): // the state machine has the answer
			return &fsm.GrantPrimary{Chain: id}, nil, nil
		case c == nil:
			return nil, nil, unknownChain(id)
		}
		op, verdict := primaries.OperatorGrant(&v.View, c, to, known.Standings, known.Now)
		if verdict.OK() && asked.AllowDataLoss {
			verdict = primaries.MayForce(&v.View, c, known.Standings, known.Now, asked.MachinesOff)
		}
		switch {
		case verdict.Code == placement.NotReady && time.Now().Before(until) && sleep.For(ctx, sealsEvery) == nil:
		case !verdict.OK():
			return nil, nil, refusal(verdict.Code, verdict.Detail)
		case !asked.AllowDataLoss:
			return nil, nil, api.NewProblem(api.SealsMissing,
				"chain %s is unchanged: %s. To accept that, add --allow-data-loss and a reason",
				id, known.Of(&v.View, c).Risk(op.Node))
		default:
			return op, known.Of(&v.View, c).GrantWarnings(op.Node), nil
		}
	}
}
