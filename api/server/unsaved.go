package server

import (
	"fmt"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/pulls"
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

// replacementPoll limits a poll for assignments while a copy waits on the node. The next step depends on the time,
// and a runner that was still busy with the chain may have skipped the last answer.
const replacementPoll = time.Second

// waitingCopies returns the holders on a node whose copies are complete, but do not count yet because they replace
// unsaved ones. The state records each as an unlisted copy with the holder's epoch.
func waitingCopies(v *fsm.View, node placement.NodeID) map[placement.ChainID]*placement.Holder {
	waiting := map[placement.ChainID]*placement.Holder{}
	v.UnlistedCopies(node, func(x fsm.UnlistedCopy) bool {
		if c := v.Chain(x.Chain); c != nil && x.Verdict == fsm.CopyWait && !x.Unadopted() {
			if h := c.Holder(node); h != nil && h.Phase == placement.Pulling && h.Epoch == x.Epoch {
				waiting[c.ID] = h
			}
		}
		return true
	})
	return waiting
}

// replacementTracker remembers the chains of which this node keeps unsaved copies, until the copies that replace them
// are decided. Once the old copy is gone and the move is called off, the state cannot tell the new one from other
// undecided copies, as after a restore.
type replacementTracker struct {
	mu     sync.Mutex
	chains map[placement.ChainID]bool
}

// update reports whether a copy that replaces an unsaved one is undecided. It must be called for every poll, because
// a runner may delete the old copy before the first poll that follows its pull.
func (r *replacementTracker) update(v *fsm.View, node placement.NodeID) (isUnfinished bool) {
	r.mu.Lock()
	defer r.mu.Unlock()
	chains := map[placement.ChainID]bool{}
	v.UnlistedCopies(node, func(x fsm.UnlistedCopy) bool {
		isUndecided := x.Verdict == fsm.CopyWait && !x.Unadopted()
		if len(v.ReplacedCopies(node, x.Chain)) > 0 || (isUndecided && r.chains[x.Chain]) {
			chains[x.Chain] = true
			isUnfinished = isUnfinished || isUndecided
		}
		return true
	})
	r.chains = chains
	return isUnfinished
}

// discardsReplacedCopy reports whether the node has been told to delete an unsaved copy that a new one replaces.
func discardsReplacedCopy(v *fsm.View, node placement.NodeID, chain placement.ChainID) bool {
	isDiscarded := func(x fsm.UnlistedCopy) bool { return x.Verdict == fsm.CopyDiscard }
	return slices.ContainsFunc(v.ReplacedCopies(node, chain), isDiscarded)
}

// replacingMoves returns the ids of the stuck moves that wait for such a discard, and of those that wait for an
// inventory before or after it.
func replacingMoves(v *fsm.View, stuck []api.StuckMove) (discarding, listing []uint64) {
	for i := range stuck {
		m := &stuck[i]
		node, chain := placement.NodeID(m.To), placement.ChainID(m.Chain)
		switch {
		case waitingCopies(v, node)[chain] == nil:
		case discardsReplacedCopy(v, node, chain):
			discarding = append(discarding, m.ID)
		default:
			listing = append(listing, m.ID)
		}
	}
	return discarding, listing
}

// externalTasks returns the tasks of a node for an external runner.
//
// A waiting copy is shown as ready. If it were still a pull, a runner could copy it again, over the writes of its new
// owner, or repeat the pull and never get to the discard. An adoption is omitted until the old copy is gone, because
// the runner could adopt that one.
func externalTasks(v *fsm.View, node placement.NodeID, now placement.Time) placement.Tasks {
	isDiscarding := func(t placement.Task) bool { return discardsReplacedCopy(v, node, t.Chain) }
	tasks, waiting := v.Tasks(node), waitingCopies(v, node)
	tasks.List = slices.DeleteFunc(tasks.List, func(t placement.Task) bool { return t.Adopt && isDiscarding(t) })
	for i := range tasks.List {
		t := &tasks.List[i]
		h := waiting[t.Chain]
		if h == nil {
			continue
		}
		t.Phase = placement.Ready
		t.Sources = nil
		t.Adopt = false
		switch {
		case now.Sub(h.Since) < pulls.AnswerWait:
		case isDiscarding(*t):
			tasks.WantInventory = true // the runner may have deleted the old copy without saying so
		default:
			t.Phase = placement.Pulling // the runner sends no inventory, so a second report must do
		}
	}
	return tasks
}

// unsavedCopyInTheWay returns a node that takes new copies, but keeps an unsaved one of the chain, or "". That copy
// blocks the forecast of a drain, but gives way to a real drain without another target. It never gives way while
// the chain has no live copy, or while its node keeps another orphan of the chain.
func unsavedCopyInTheWay(v *fsm.View, chain placement.ChainID) (node placement.NodeID) {
	if c := v.Chain(chain); c == nil || v.LiveCount(c) == 0 {
		return ""
	}
	v.ReportedChains(chain, func(_ placement.ChainID, copies []fsm.UnlistedCopy) bool {
		for _, x := range copies {
			n := v.Node(x.Node)
			stays := func(y fsm.UnlistedCopy) bool { return y.Node == x.Node && y.Unadopted() && !isUnsaved(y) }
			if x.Chain == chain && isUnsaved(x) && n != nil && n.Open() && !slices.ContainsFunc(copies, stays) {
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
