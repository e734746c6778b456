package server

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/placement"
)

// planUnsavedMax is how many unsaved copies the warnings of a plan name.
const planUnsavedMax = 10

// isUnsaved reports whether x is an orphan that is kept because it may have a former owner's unsaved writes
// (docs/internals/rules.md#s38).
func isUnsaved(x fsm.UnlistedCopy) bool { return x.Expires != placement.Never && x.Unadopted() }

// unsavedCopies returns all unsaved copies, sorted by chain.
func unsavedCopies(v *fsm.View) (all []fsm.UnlistedCopy) {
	v.ReportedChains("", func(_ placement.ChainID, copies []fsm.UnlistedCopy) bool {
		for _, x := range copies {
			if isUnsaved(x) {
				all = append(all, x)
			}
		}
		return true
	})
	return all
}

// summarizeUnsaved counts the unsaved copies. Its example is one that has the least protection.
func summarizeUnsaved(v *fsm.View) (out findings.Unsaved) {
	copies := unsavedCopies(v)
	for i, x := range copies {
		if i == 0 || (x.Interrupted && !out.Interrupted) {
			out = findings.Unsaved{Copies: len(copies), Chain: string(x.Chain), Node: string(x.Node), Interrupted: x.Interrupted}
		}
	}
	return out
}

// withoutWaitingPulls removes the pulls that cannot end before the node has deleted an unsaved copy. A runner that
// does one task per chain at a time could otherwise repeat the pull for ever, and never get to the discard.
func withoutWaitingPulls(v *fsm.View, node placement.NodeID, tasks []placement.Task) []placement.Task {
	isDiscarded := func(x fsm.UnlistedCopy) bool { return x.Verdict == fsm.CopyDiscard }
	return slices.DeleteFunc(tasks, func(t placement.Task) bool {
		return t.Phase == placement.Pulling && slices.ContainsFunc(v.ReplacedCopies(node, t.Chain), isDiscarded)
	})
}

// unsavedCopyInTheWay returns a node that takes new copies, but keeps an unsaved one of the chain, or "". That copy
// blocks the forecast of a drain, but gives way to a real drain without another target. It never gives way while
// the chain has no live copy.
func unsavedCopyInTheWay(v *fsm.View, chain placement.ChainID) (node placement.NodeID) {
	if c := v.Chain(chain); c == nil || v.LiveCount(c) == 0 {
		return ""
	}
	v.ReportedChains(chain, func(_ placement.ChainID, copies []fsm.UnlistedCopy) bool {
		for _, x := range copies {
			n := v.Node(x.Node)
			if x.Chain == chain && isUnsaved(x) && n != nil && n.Open() {
				node = x.Node
				break
			}
		}
		return false
	})
	return node
}

// unsavedWarnings names the unsaved copies that a plan replaces with new ones. end is the state after the plan.
func unsavedWarnings(now *fsm.View, end *placement.View) []string {
	var all []string
	for _, x := range unsavedCopies(now) {
		if !now.Holds(x.Node, x.Chain) && end.Holds(x.Node, x.Chain) {
			all = append(all, fmt.Sprintf(
				"a new copy of chain %s replaces the old one on node %s, which may have writes that no other copy has",
				x.Chain, x.Node))
		}
	}
	if more := len(all) - planUnsavedMax; more > 0 {
		all = append(all[:planUnsavedMax], fmt.Sprintf("more old copies that are replaced: %d", more))
	}
	return all
}
