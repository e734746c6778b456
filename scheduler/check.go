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

// Gate is the result of one check: a condition that must hold before the scheduler acts on a chain.
type Gate struct {
	Name  string
	Cause placement.Cause // the cause of the decision that needs the check; "" = every decision
	Pass  bool
	Value string // the actual value
	Limit string // the required value
	Text  string // what was found, in words
}

// checkText describes a check in words; see [Gate]. The field change says what would make the check pass.
type checkText struct{ text, value, limit, change string }

// trace records the checked checks for an explanation.
type trace struct {
	node   placement.NodeID // consider only this victim or target; "" = all nodes
	cause  placement.Cause  // the cause of the current stage
	checks []Gate
	failed []checkText // descriptions of failed checks
	done   bool        // the pass would end here
}

// check returns pass unchanged. In an explanation, it also calls describe and records the check.
func (p *pass) check(name string, pass bool, describe func() checkText) bool {
	if p.trace == nil {
		return pass
	}
	desc := describe()
	p.trace.checks = append(p.trace.checks, Gate{
		Name: name, Cause: p.trace.cause, Pass: pass, Value: desc.value, Limit: desc.limit, Text: desc.text,
	})
	if !pass {
		p.trace.failed = append(p.trace.failed, desc)
	}
	return pass
}

// ignores reports whether to skip a node because the pass explains one other node. If the explained node is a
// holder, the other holders are skipped. Otherwise the other possible targets are.
func (p *pass) ignores(c *placement.Chain, node placement.NodeID) bool {
	if p.trace == nil || p.trace.node == "" || p.trace.node == node {
		return false
	}
	return (c.Holder(p.trace.node) != nil) == (c.Holder(node) != nil)
}
