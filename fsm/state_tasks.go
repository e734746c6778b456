package fsm

import (
	"cmp"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Tasks returns the tasks of a node, in chain order. For a node that is not a member it
// returns no tasks and incarnation 0.
func (v *View) Tasks(node placement.NodeID) placement.Tasks {
	tasks := v.tasksWithoutList(node)
	v.ChainsOn(node, func(c *placement.Chain, h *placement.Holder) bool {
		if v.hasTask(&tasks, c, h) {
			tasks.List = append(tasks.List, v.task(c, h))
			tasks.Keep = v.appendKept(tasks.Keep, node, c.ID, true)
		}
		return true
	})
	byChain := func(t placement.Task, id placement.ChainID) int { return cmp.Compare(t.Chain, id) }
	for _, id := range v.versions.chainsOn(node) {
		if _, listed := slices.BinarySearchFunc(tasks.List, id, byChain); !listed {
			tasks.Keep = v.appendKept(tasks.Keep, node, id, false)
		}
	}
	return tasks
}

// TasksFor is like Tasks, but only for the given chains.
func (v *View) TasksFor(node placement.NodeID, chains []placement.ChainID) placement.Tasks {
	tasks := v.tasksWithoutList(node)
	tasks.Partial = true
	for _, id := range chains {
		c := v.Chain(id)
		if c != nil {
			if h := c.Holder(node); h != nil && v.hasTask(&tasks, c, h) {
				tasks.List = append(tasks.List, v.task(c, h))
				tasks.Keep = v.appendKept(tasks.Keep, node, id, true)
				continue
			}
		}
		tasks.Keep = v.appendKept(tasks.Keep, node, id, false)
		tasks.Gone = append(tasks.Gone, id)
	}
	return tasks
}

// hasTask reports whether a node has anything to do for its copy h. An owner's copy is
// deleted only after its process has given the chain back (docs/concepts/ownership.md).
func (v *View) hasTask(tasks *placement.Tasks, c *placement.Chain, h *placement.Holder) bool {
	if h.Phase == placement.Dropping && (v.Owns(c.ID, h.Node) || v.Awaited(h.Node)) {
		return false
	}
	return !tasks.EmptyReady || !isReadyAndEmpty(c, h)
}

// isReadyAndEmpty reports whether h is a ready copy without content.
func isReadyAndEmpty(c *placement.Chain, h *placement.Holder) bool {
	return c.Content == nil && h.Phase == placement.Ready
}

func (v *View) tasksWithoutList(node placement.NodeID) placement.Tasks {
	tasks := placement.Tasks{
		Index: v.Index, Revision: v.Revision, Lineage: v.Lineage,
		DropGrace: v.Config.DropGrace, MoveDeadline: v.Config.MoveDeadline,
	}
	n := v.Node(node)
	if n == nil {
		return tasks
	}
	tasks.Incarnation, tasks.EmptyReady = n.Incarnation, v.FeatureLevel >= feature.EmptyReady && n.EmptyReady()
	u := v.Usage(node)
	tasks.WantInventory = !n.Inventoried || n.State == placement.NodeAlive && u.Lost+u.Unconfirmed > 0
	if n.EmptyReady() && n.Surveyed < v.versions.Survey {
		tasks.WantInventory, tasks.InventoryFrom = true, v.versions.Survey
	}
	if v.Awaited(node) {
		return tasks
	}
	// A discard order deletes all of a chain's copies with one epoch on the node. So group the copies by
	// epoch, and send the order only if the whole group may be discarded. If any copy requires that the
	// chain's remaining copy is verified first, the order carries that requirement.
	var x placement.Discard
	mustKeep := false
	notOwnersCopy := false // the copy is not the one that the node would use as the chain's owner
	flushDiscard := func() {
		if x.Chain != "" && !mustKeep && (notOwnersCopy || !v.Owns(x.Chain, node)) {
			tasks.Discard = append(tasks.Discard, x)
		}
	}
	v.UnlistedCopies(node, func(s UnlistedCopy) bool {
		tasks.WantInventory = tasks.WantInventory || v.wouldAdopt(s) || v.wouldDiscard(s)
		if v.awaitsInventory(s) {
			tasks.WantInventory, tasks.InventoryFrom = true, max(tasks.InventoryFrom, n.Listed)
		}
		if x.Chain != s.Chain || x.Epoch != s.Epoch || x.Foreign != s.Foreign {
			flushDiscard()
			x, mustKeep = placement.Discard{Chain: s.Chain, Epoch: s.Epoch, Foreign: s.Foreign}, false
		}
		notOwnersCopy = s.isDiscardedReplica() || (tasks.EmptyReady && v.Holds(node, s.Chain))
		if !v.mayDiscard(s) {
			mustKeep = true
		} else if next := v.onlySuccessor(s); next.Node != "" {
			x.Successor, x.SHA256 = next, s.SHA256
		}
		return true
	})
	flushDiscard()
	return tasks
}

// onlySuccessor returns the only live copy that would remain after s is deleted, or the zero Source. That
// copy's hash must be verified before the deletion.
func (v *View) onlySuccessor(s UnlistedCopy) placement.Source {
	c := v.Chain(s.Chain)
	if c == nil || c.Content == nil || s.SHA256 != c.SHA256() || !s.madeByCluster() || v.FeatureLevel < feature.Adoption {
		return placement.Source{}
	}
	// After a revert, a deleted chain's copy can be a spare copy of the current content.
	isSpare := v.FeatureLevel >= feature.Reverted && s.isContentOf(c) && c.Holder(s.Node) == nil
	if s.isOfDeletedChain(v.tombstones) && !isSpare {
		return placement.Source{}
	}
	if live := v.LiveSources(c, s.Node); len(live) == 1 {
		return live[0]
	}
	return placement.Source{}
}

func (v *View) task(c *placement.Chain, h *placement.Holder) placement.Task {
	t := placement.Task{
		Chain: c.ID, Epoch: h.Epoch, Phase: h.Phase, Content: c.Content, Spec: *c.Spec,
		First: !c.EverReady && h.Source == "",
	}
	awaitsInventory := v.RestoreGuard != nil || v.Awaited(h.Node)
	t.Settled = !awaitsInventory && v.LiveCount(c) >= v.Config.WriteCopiesFor(c.Spec)
	for i := range c.Moves {
		if m := &c.Moves[i]; m.To == h.Node && m.ToEpoch == h.Epoch {
			t.Cause, t.Deadline = m.Cause, m.Deadline
		}
	}
	switch h.Phase {
	case placement.Pulling:
		t.Sources = v.LiveSources(c, h.Node)
		for _, s := range v.unlisted.onNode(h.Node, c.ID) {
			if s.Verdict == CopyAdopt {
				t.Adopt, t.AdoptEpoch = true, s.Epoch
			}
		}
	case placement.Dropping:
		if v.FeatureLevel >= feature.Adoption {
			t.Successors = v.LiveSources(c, h.Node)
			t.Prove = c.Content != nil && h.SHA256 == c.SHA256() && len(t.Successors) < 2
		}
	case placement.Ready: // nothing to do but keep it
	}
	return t
}

// appendKept appends the copies of a chain that the node must keep. A node with a task for the chain
// deletes superseded copies without asking. So if task is true, the list also names the node's doubted
// copies, and versions that the node may have without the state knowing.
func (v *View) appendKept(
	list []placement.Kept, node placement.NodeID, id placement.ChainID, task bool,
) []placement.Kept {
	list = v.versions.appendKept(list, node, id)
	if !task || v.FeatureLevel < feature.Steady {
		return list
	}
	var unlisted []UnlistedCopy
	if v.unlisted.byNode.Len() > 0 {
		unlisted = v.unlisted.onNode(node, id)
	}
	for _, s := range unlisted {
		if s.Doubted && s.Verdict != CopyDiscard && s.Verdict != CopyAdopt {
			list = append(list, placement.Kept{Chain: id, Epoch: s.Epoch, SHA256: s.SHA256})
		}
	}
	for _, x := range v.versions.of(id).versions {
		gaveWay := func(s UnlistedCopy) bool { return s.SHA256 == x.SHA256 && s.Verdict == CopyDiscard }
		replaced := x.SHA256 != "" && x.Data == "" && x.SHA256 != v.Chain(id).SHA256()
		if replaced && x.copyIndexOn(node) < 0 && v.Node(node).EmptyReady() && !slices.ContainsFunc(unlisted, gaveWay) {
			list = append(list, placement.Kept{Chain: id, SHA256: x.SHA256})
		}
	}
	return list
}
