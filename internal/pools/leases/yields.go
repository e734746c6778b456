package leases

import (
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/pools/ranked"
	"github.com/holdfast-cluster/holdfast/placement"
)

// yields has the chains that workers must give back (docs/internals/rules.md#w3). Times count from when this
// leader saw the entry, which is no earlier than any answer that lacked it.
type yields struct {
	tokens         map[placement.ChainID]placement.Token
	asked, revoked ranked.Set[placement.ChainID, placement.Time]
}

func newYields() yields { return yields{tokens: map[placement.ChainID]placement.Token{}} }

// read follows the ownership of a chain, which is nil unless it is of a pool. If a hand-over has begun, it
// returns the cause.
func (y *yields) read(id placement.ChainID, o *placement.Owner, now placement.Time) (began placement.YieldCause) {
	token, known := y.tokens[id]
	if known && (o.Vacant() || o.Token != token || o.Yielding == "") {
		known = false
		delete(y.tokens, id)
		y.asked.Delete(id)
		y.revoked.Delete(id)
	}
	if o.Vacant() || o.Yielding == "" {
		return ""
	}
	if !known {
		y.tokens[id], began = o.Token, o.Yielding
		y.asked.Put(id, now)
	}
	if o.Revoked && !y.revoked.Has(id) {
		y.asked.Delete(id)
		y.revoked.Put(id, now)
	}
	return began
}

func (y *yields) ownerships(chains []placement.ChainID) []fsm.Ownership {
	list := make([]fsm.Ownership, len(chains))
	for i, id := range chains {
		list[i] = fsm.Ownership{Chain: id, Token: y.tokens[id]}
	}
	return list
}

// takeBack revokes the chains that were not given back in time, and frees them one lease later.
func (s *steward) takeBack(r *Round) {
	y := &s.yields
	var late []placement.ChainID
	soonest := s.view.Config.HandoverTimeout
	s.pools.Scan(func(id placement.PoolID, _ *pool) bool {
		soonest = min(soonest, s.view.HandoverTimeout(id))
		return true
	})
	for id, since := range y.asked.Ascend() {
		if s.now.Sub(since) < soonest || len(late) == passChainsMax {
			break
		}
		if s.now.Sub(since) >= s.view.HandoverTimeout(s.view.Owner(id).Pool) {
			late = append(late, id)
		}
	}
	addItems(r, "not given back within handover_timeout", y.ownerships(late),
		func(part []fsm.Ownership) fsm.Body { return &fsm.RevokeChains{Items: part} })
	addItems(r, "revoked a lease ago", y.ownerships(y.revoked.UpTo(s.leaseAgo(), passChainsMax)),
		func(part []fsm.Ownership) fsm.Body { return &fsm.FreeChains{Items: part} })
}
