package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// unreplicated returns what c would lose with its primary, or "". Balance leaves such a chain alone, as if it were
// pinned (docs/internals/rules.md#r5).
func (p *pass) unreplicated(c *placement.Chain) string {
	if c.Spec.Acks == nil || p.Unreplicated == nil {
		return ""
	}
	o := p.view.Owner(c.ID)
	if o == nil || o.Vacant() {
		return ""
	}
	return p.Unreplicated(c.ID, o.Node)
}

func (r *ruling) unreplicatedText() gateText {
	id, what := r.chain.ID, r.p.unreplicated(r.chain)
	return gateText{
		text: fmt.Sprintf("balance leaves the chain alone, because the primary on node %s has what is not "+
			"replicated: %s", r.p.view.Owner(id).Node, what),
		value: what, limit: "nothing",
		change: fmt.Sprintf("the primary no longer has that, or an operator gives it up (holdfast chain handover %s)", id),
	}
}

// whyPrimaryStays returns why a move of balance must not take the copy of the primary after all, or "".
func (p *pass) whyPrimaryStays(c *placement.Chain, m *placement.Move) string {
	if m.Cause != placement.CauseBalance || !p.view.Owns(c.ID, m.From) {
		return ""
	}
	what := p.unreplicated(c)
	if what == "" {
		return ""
	}
	return fmt.Sprintf("the primary on node %s has what is not replicated: %s", m.From, what)
}
