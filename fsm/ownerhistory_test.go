package fsm_test

import (
	"pgregory.net/rapid"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// service is what nodes announce that can own chains.
var service = placement.Capabilities{{Key: placement.CapabilityOwner, Text: "yes"}}

// changes names operations of one item that changed an owner.
var changes = map[string]string{"*fsm.GrantOwners": "granted", "*fsm.ReleaseOwners": "released"}

// handOver returns a hand-over that fits the state, or nil. Few states allow one, so a blind draw seldom finds it.
func (h history) handOver() fsm.Body {
	for _, id := range []placement.ChainID{"c0", "c1", "c2"} {
		c, o := h.v.Chain(id), h.v.Owner(id)
		if c == nil || o == nil || o.Vacant() || o.Yielding != "" {
			continue
		}
		for _, next := range c.Holders {
			if next.Node != o.Node && h.v.MayOwn(c, next.Node).OK() {
				return &fsm.HandOver{Chain: c.ID, To: next.Node, Cause: placement.YieldOperator}
			}
		}
	}
	return nil
}

// ownership draws an operation about owners.
func (h history) ownership() fsm.Body {
	if b := h.handOver(); b != nil && rapid.Bool().Draw(h.T, "hand over") {
		return b
	}
	id, n := h.chain(), h.node()
	c, o := h.v.Chain(id), h.v.Owner(id)
	if c != nil && !c.Spec.Owned {
		return fsm.NewPutChain(id, placement.Spec{Desired: 2, Owned: true})
	}
	if o == nil || o.Vacant() {
		if c != nil && len(c.Holders) > 0 && rapid.IntRange(0, 9).Draw(h.T, "elsewhere") > 0 {
			n = c.Holders[0].Node
		}
		return &fsm.GrantOwners{Node: n, Incarnation: h.incarnation(n), Chains: []placement.ChainID{id}}
	}
	switch rapid.IntRange(0, 5).Draw(h.T, "ownership") {
	case 0, 1:
		return &fsm.ReleaseOwners{Items: []fsm.Release{{Chain: id, Token: pick(h, "token", o.Token, o.Token, o.Token-1), Failed: rapid.Bool().Draw(h.T, "failed")}}}
	case 2:
		return &fsm.HandOver{Chain: id, To: pick(h, "successor", "", n), Cause: pick(h, "cause", placement.YieldOperator, placement.YieldBalance, placement.YieldMove)}
	case 3:
		return &fsm.ExpireLease{Incarnation: pick(h, "process", o.Incarnation, h.incarnation(n))}
	case 4:
		return pick[fsm.Body](h, "end", &fsm.DeleteChain{Chain: id}, fsm.NewPutChain(id, placement.Spec{Desired: 2}), &fsm.SettleLeases{TTL: h.v.LeaseTTL()})
	}
	w, ok := h.content().(*fsm.CommitContent)
	if ok {
		w.Token = o.Token
	}
	return w
}
