package server

import (
	"cmp"
	"context"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/text/units"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

func (s *Server) addOwnerRoutes() {
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains/{id}/handover", id: "hand-over-chain", summary: "Make another node with a live copy, or another worker, the owner",
		kind: write, body: api.HandoverRequest{}, doc: chainDoc(http.StatusAccepted),
	}, s.handOver)
}

// handOver asks the owner of a chain to give it back to another node. The answer still shows the
// present owner, who needs a moment.
func (s *Server) handOver(ctx context.Context, in *chainWrite) (*api.Chain, error) {
	x := exchangeOf(ctx)
	id, err := chainID("id", in.ID)
	if err != nil {
		return nil, err
	}
	var body api.HandoverRequest
	reason, err := x.decodeWithReason(&body, &body.Reason, true)
	if err != nil {
		return nil, err
	}
	if err := s.requireLevel(feature.Owners, "a hand-over"); err != nil {
		return nil, err
	}
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil {
		return nil, err
	}
	op := &fsm.HandOver{Chain: id, Cause: placement.YieldOperator}
	switch c := v.Chain(id); {
	case c == nil || v.Answered(x.request.Key): // the state machine has the answer
	case c.Spec.Pool == "":
		op.To, err = s.nextNode(ctx, v, c, string(body.To))
	case body.To != "": // else the leader chooses at the release, because only it knows who has a lease then
		op.To, err = findWorker(v, c.Spec.Pool, string(body.To))
	}
	if err != nil {
		return nil, err
	}
	if _, err := s.propose(ctx, reason, op); err != nil {
		return nil, err
	}
	v = s.cfg.State.View()
	c := v.Chain(id)
	if c == nil { // deleted since
		return nil, unknownChain(id)
	}
	x.status = http.StatusAccepted
	return showChain(x, v, c), nil
}

// bestNext returns the best successor of the owner of c. scored is v with the scores that choose owners.
func (s *Server) bestNext(
	v *fsm.View, scored *placement.View, c *placement.Chain,
) (placement.NodeID, placement.Verdict) {
	if v.Replication(c.ID) != nil {
		return s.nextMember(v, scored, c, "")
	}
	return scheduler.NextOwner(scored, c, s.serviceDown)
}

// nextNode returns the node to which c is handed over: the named one, or else the best.
func (s *Server) nextNode(
	ctx context.Context, v *fsm.View, c *placement.Chain, name string,
) (to placement.NodeID, err error) {
	var verdict placement.Verdict
	if name != "" {
		if to, err = nodeID("to", name); err != nil {
			return "", err
		}
	}
	switch {
	case to != "" && v.MayOwn(c, to).OK() && s.serviceDown(v.Node(to)): // the state machine checks the rest
		verdict = placement.Refuse(placement.IneligibleTarget, "node %s cannot own chain %s: its service is not running", to, c.ID)
	case to == "":
		s.withScorer(ctx, v, func(in scheduler.Input) { to, verdict = s.bestNext(v, scheduler.WithOwnerScores(in), c) })
	case v.Replication(c.ID) != nil:
		to, verdict = s.nextMember(v, &v.View, c, to)
	}
	if verdict.OK() {
		verdict = wouldComeBack(v, c, to)
	}
	if !verdict.OK() {
		return "", refusal(verdict.Code, verdict.Detail)
	}
	return to, nil
}

// wouldComeBack refuses a hand-over to an impaired node, which the leader would undo at once. It stays
// there if the present owner is no better.
func wouldComeBack(v *fsm.View, c *placement.Chain, to placement.NodeID) placement.Verdict {
	o, n := v.Owner(c.ID), v.Node(to)
	if o == nil || o.Vacant() || !v.MayOwn(c, to).OK() || !n.Impaired() {
		return placement.Verdict{}
	}
	if owner := v.Node(o.Node); owner.Leaving() || owner.Impaired() {
		return placement.Verdict{}
	}
	cause := cmp.Or(n.Condition(placement.ConditionService), n.Condition(placement.ConditionSlowDisk), n.Condition(placement.ConditionSlowLink))
	return placement.Refuse(placement.IneligibleTarget, "node %s would hand chain %s over again at once: %s", to, c.ID, cause.Why)
}

// serviceDown implements [placement.ServiceDown].
func (s *Server) serviceDown(n *placement.Node) (down bool) {
	if s.cfg.ServiceHealth != nil {
		down, _ = s.cfg.ServiceHealth(n)
	}
	return down
}

// countOwned counts the chains that need an owner, including those of the pools, which may be nil.
func (s *Server) countOwned(v *fsm.View, pools *api.PoolCounts) api.OwnedCounts {
	out := api.OwnedCounts{Down: []string{}, Stuck: []string{}}
	if pools != nil && s.cfg.WorkerLateness != nil {
		out.WorkerLateness = api.Seconds(s.cfg.WorkerLateness().Round(time.Millisecond))
	}
	if v.Owners == nil {
		return out
	}
	out.Total, out.Vacant, out.LeaseTTL = v.Owners.Len(), v.OwnedOn("").Len(), api.Duration(v.LeaseMax)
	out.Continuing = s.countContinuing(v)
	if pools != nil {
		out.Vacant += pools.Vacant
	}
	if pools != nil && s.cfg.PoolLeader != nil {
		out.WorkerRenewals = int(s.cfg.PoolLeader.WorkerRenewals())
	}
	if s.cfg.ServiceHealth == nil || !v.NodesOwn() { // without owned chains, no node renews a lease
		return out
	}
	v.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		switch down, stuck := s.cfg.ServiceHealth(n); {
		case n.State != placement.NodeAlive:
		case down:
			out.Down = append(out.Down, string(id))
		case stuck > 0:
			out.Stuck = append(out.Stuck, string(id))
		}
		return true
	})
	return out
}

// ownedOnly reads the parameters of a list of chains that select by owner: the node that owns them, or
// "" for chains that need an owner and have none. only is false if all chains are wanted.
func ownedOnly(in *chainsRead) (by placement.NodeID, only bool, err error) {
	if in.Owner != "" {
		if by, err = ownerID("owner", in.Owner); err != nil {
			return "", false, err
		}
		only = true
	}
	if in.Vacant != "" {
		vacant, err := units.ParseBool(in.Vacant)
		switch {
		case err != nil:
			return "", false, api.InvalidField("vacant", "vacant: %.40q is neither true nor false", in.Vacant)
		case vacant && only:
			return "", false, api.InvalidField("vacant", "vacant: cannot be combined with owner")
		}
		only = only || vacant
	}
	if only && in.Since != "" {
		return "", false, api.InvalidField("since", "since: cannot be combined with owner or vacant")
	}
	return by, only, nil
}
