package scheduler

import "github.com/holdfast-cluster/holdfast/placement"

// Names of the checks that the planner's stages run on a chain. A stage skips the chain at the first failed check.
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

// checkText describes a check in words; see [Gate]. The remedy says what would make the check pass.
type checkText struct{ text, value, limit, remedy string }

// checkTrace records the checks that a pass has run, for an explanation.
type checkTrace struct {
	onlyNode    placement.NodeID // consider only this victim or target; "" = all nodes
	cause       placement.Cause  // the cause of the current stage
	checks      []Gate
	failedTexts []checkText // descriptions of failed checks
	done        bool        // the remaining stages would not run
}

// check returns the given result of a check unchanged. During an explanation, it also records the check and its
// description.
func (p *pass) check(name string, pass bool, describe func() checkText) bool {
	if p.trace == nil {
		return pass
	}
	desc := describe()
	p.trace.checks = append(p.trace.checks, Gate{
		Name: name, Cause: p.trace.cause, Pass: pass, Value: desc.value, Limit: desc.limit, Text: desc.text,
	})
	if !pass {
		p.trace.failedTexts = append(p.trace.failedTexts, desc)
	}
	return pass
}

// skipsNode reports whether to skip a node because the pass is explaining a different node. If the explained node
// is a holder, all other holders are skipped. If it is not, all other possible targets are skipped.
func (p *pass) skipsNode(c *placement.Chain, node placement.NodeID) bool {
	if p.trace == nil || p.trace.onlyNode == "" || p.trace.onlyNode == node {
		return false
	}
	return (c.Holder(p.trace.onlyNode) != nil) == (c.Holder(node) != nil)
}
