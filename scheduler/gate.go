package scheduler

import "github.com/holdfast-cluster/holdfast/placement"

// Names of the conditions that stages check in order. The first one that fails ends the
// stage for the chain.
const (
	GateRestoreGuard       = "restore-guard"
	GateFreeze             = "freeze"
	GateVictim             = "victim"
	GateRepairPause        = "repair-pause"
	GateQuarantine         = "quarantine"
	GateSource             = "source"
	GateCopies             = "copies"
	GateMove               = "open-move"
	GateConstraintCooldown = "constraint-cooldown"
	GateMinReady           = "min-ready"
	GateScorer             = "scorer"
	GatePinned             = "pinned"
	GateDesired            = "desired"
	GateLeaving            = "leaving"
	GateCooldown           = "cooldown"
	GateScored             = "scored"
	GateFloor              = "floor"
	GateBudget             = "budget"
	GateTarget             = "target"
	GateRoom               = "room"
	GateGap                = "gap"
	GateCost               = "cost"
	GateRelief             = "relief"
	GateSuspect            = "suspect"
	GateLasting            = "lasting"
	GatePool               = "pool"
	GateBan                = "ban"
	GateEvictAfter         = "evict-after"
	GateEvictShare         = "evict-share"
	GateUnreplicated       = "unreplicated"
)

// Gate is a checked condition.
type Gate struct {
	Name  string
	Cause placement.Cause // of the decision that needs it; "" = every decision
	Pass  bool
	Value string // the actual value
	Limit string // the required value
	Text  string // what was found, in words
}

// gateText describes a gate. change says what would make it pass.
type gateText struct{ text, value, limit, change string }

// trace records the checked gates for an explanation.
type trace struct {
	node   placement.NodeID // consider only this victim or target; "" = all nodes
	cause  placement.Cause  // of the present stage
	gates  []Gate
	failed []gateText // descriptions of failed gates
	done   bool       // the pass would end here
}

// gate records a condition and returns it. describe is called only for an explanation.
func (p *pass) gate(name string, pass bool, describe func() gateText) bool {
	if p.trace == nil {
		return pass
	}
	w := describe()
	p.trace.gates = append(p.trace.gates, Gate{Name: name, Cause: p.trace.cause, Pass: pass, Value: w.value, Limit: w.limit, Text: w.text})
	if !pass {
		p.trace.failed = append(p.trace.failed, w)
	}
	return pass
}

// ignores reports whether an explanation about another node leaves this one out.
func (p *pass) ignores(c *placement.Chain, node placement.NodeID) bool {
	if p.trace == nil || p.trace.node == "" || p.trace.node == node {
		return false
	}
	return (c.Holder(p.trace.node) != nil) == (c.Holder(node) != nil)
}
