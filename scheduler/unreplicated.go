package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// unreplicatedData describes the data that a database's primary does not replicate, or returns "". The rebalancer
// leaves such a database alone, as if it were pinned (docs/internals/rules.md#r5).
func (p *pass) unreplicatedData(c *placement.Chain) string {
	if c.Spec.Acks == nil || p.Unreplicated == nil {
		return ""
	}
	o := p.view.Owner(c.ID)
	if o == nil || o.Vacant() {
		return ""
	}
	return p.Unreplicated(c.ID, o.Node)
}

func (r *ruling) unreplicatedText() checkText {
	id, what := r.chain.ID, r.p.unreplicatedData(r.chain)
	return checkText{
		text: fmt.Sprintf("balance leaves the chain alone, because the primary on node %s has what is not "+
			"replicated: %s", r.p.view.Owner(id).Node, what),
		value: what, limit: "nothing",
		remedy: fmt.Sprintf("the primary no longer has that, or an operator gives it up (holdfast chain handover %s)", id),
	}
}

// whyPrimaryStays returns why an open balance move off a primary must be canceled, or "".
func (p *pass) whyPrimaryStays(c *placement.Chain, m *placement.Move) string {
	if m.Cause != placement.CauseBalance || !p.view.Owns(c.ID, m.From) {
		return ""
	}
	what := p.unreplicatedData(c)
	if what == "" {
		return ""
	}
	return fmt.Sprintf("the primary on node %s has what is not replicated: %s", m.From, what)
}
