package scheduler

import (
	"fmt"

	"github.com/holdfast-cluster/holdfast/placement"
)

// unreplicatedFunc is the type of [Input].Unreplicated.
type unreplicatedFunc = func(placement.ChainID, placement.NodeID) string

// unreplicated returns what c would lose with its primary, or "". Balance leaves such a chain alone, as if it were
// pinned (docs/internals/rules.md#r5). ask may be nil.
func unreplicated(v *placement.View, c *placement.Chain, ask unreplicatedFunc) string {
	if c.Spec.Acks == nil || ask == nil {
		return ""
	}
	o := v.Owner(c.ID)
	if o == nil || o.Vacant() {
		return ""
	}
	return ask(c.ID, o.Node)
}

// replicatesAll reports whether c would lose nothing with its primary. An explanation names this gate only if not.
func (p *pass) replicatesAll(c *placement.Chain) bool {
	what := unreplicated(p.view, c, p.Unreplicated)
	if what == "" {
		return true
	}
	if p.Renewed != nil { // only a leader waits, and a forecast must come to rest
		p.wake(p.Now.Add(p.Config.TickInterval)) // no log entry says when the primary has lost it
	}
	return p.gate(GateUnreplicated, false, func() gateText {
		return gateText{
			text: fmt.Sprintf("balance leaves the chain alone, because the primary on node %s has what is not "+
				"replicated: %s", p.view.Owner(c.ID).Node, what),
			value: what, limit: "nothing",
			change: fmt.Sprintf("the primary no longer has that, or an operator gives it up "+
				"(holdfast chain handover %s)", c.ID),
		}
	})
}

// whyPrimaryStays returns why a move of balance must not take the copy of the primary after all, or "".
func (p *pass) whyPrimaryStays(c *placement.Chain, m *placement.Move) string {
	if m.Cause != placement.CauseBalance || !p.view.Owns(c.ID, m.From) {
		return ""
	}
	what := unreplicated(p.view, c, p.Unreplicated)
	if what == "" {
		return ""
	}
	return fmt.Sprintf("the primary on node %s has what is not replicated: %s", m.From, what)
}
