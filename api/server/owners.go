package server

import (
	"cmp"
	"context"
	"net/http"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/units"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// ownersLevel is the feature level from which chains can have owners.
const ownersLevel = 4

func (s *Server) addOwnerRoutes() {
	handle(s, route{
		method: http.MethodPost, path: "/v1/chains/{id}/handover", id: "hand-over-chain", summary: "Make another node with a live copy the owner",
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
	if err := x.decode(&body, true); err != nil {
		return nil, err
	}
	reason, err := x.reasonOf(body.Reason)
	if err != nil {
		return nil, err
	}
	op := &fsm.HandOver{Chain: id, Cause: placement.YieldOperator}
	if body.To != "" {
		if op.To, err = nodeID("to", string(body.To)); err != nil {
			return nil, err
		}
	}
	if err := s.requireLevel(ownersLevel, "a hand-over"); err != nil {
		return nil, err
	}
	v, err := s.cfg.State.Read(ctx, false)
	if err != nil {
		return nil, err
	}
	if c := v.Chain(id); c != nil && !v.Answered(x.request.Key) {
		var verdict placement.Verdict
		if op.To == "" {
			op.To, verdict = scheduler.NextOwner(&v.View, c, s.serviceDown)
		} else if v.MayOwn(c, op.To).OK() && s.serviceDown(v.Node(op.To)) { // the state machine checks the rest
			verdict = placement.Refuse(placement.IneligibleTarget, "node %s cannot own chain %s: its service is not running", op.To, id)
		}
		if verdict.OK() {
			verdict = wouldComeBack(v, c, op.To)
		}
		if !verdict.OK() {
			return nil, refusal(verdict.Code, verdict.Detail)
		}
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

func (s *Server) countOwned(v *fsm.View) api.OwnedCounts {
	out := api.OwnedCounts{Down: []string{}, Stuck: []string{}}
	if v.Owners == nil {
		return out
	}
	out.Total, out.Vacant, out.LeaseTTL = v.Owners.Len(), v.OwnedOn("").Len(), api.Duration(v.LeaseMax)
	if s.cfg.ServiceHealth == nil || out.Total == 0 { // without owned chains, no lease is renewed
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
		if by, err = nodeID("owner", in.Owner); err != nil {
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

// ascendOwned calls visit for each chain from first on that a node owns, in the order of ids, until
// visit returns false.
func ascendOwned(v *fsm.View, by placement.NodeID, first placement.ChainID, visit func(placement.ChainID, *placement.Chain) bool) {
	v.OwnedOn(by).Ascend(first, func(id placement.ChainID, _ struct{}) bool {
		c := v.Chain(id)
		return c == nil || visit(id, c) // a deleted chain keeps its owner for a moment
	})
}

// withoutOwnership returns cfg for a cluster at a level below ownersLevel, whose older builds do not
// know the keys about owners. These may only have their defaults.
func withoutOwnership(cfg placement.Config, level int) (placement.Config, error) {
	plain := cfg.WithoutOwnership()
	if cfg.WithOwnership() != plain.WithOwnership() {
		return cfg, api.NewProblem(api.Unsupported, "lease_ttl, handover_timeout and owner_cooldown need feature level %d, but the cluster is at %d: upgrade every server", ownersLevel, level)
	}
	return plain, nil
}
