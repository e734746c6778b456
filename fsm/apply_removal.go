package fsm

import (
	"fmt"
	"slices"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// removeNode removes a node, and with AllowDataLoss also the last copies on it.
func (t *tx) removeNode(b *RemoveNode) Result {
	n := t.node(b.Node)
	if n == nil {
		return unknownNode(b.Node)
	}
	if verdict := mayRemove(new(t.liveView()), n); !verdict.OK() {
		return refused(verdict)
	}
	if b.AllowDataLoss && t.op.Reason == "" {
		return refuse(placement.Invalid, "reason: allow_data_loss needs one")
	}
	var last []placement.ChainID
	for _, id := range t.chainsWithDataOn(b.Node) {
		if !t.hasCopyExceptOn(t.chain(id), b.Node) {
			last = append(last, id)
		}
	}
	if len(last) > 0 && !b.AllowDataLoss {
		return t.refuseLastCopy(b.Node, last)
	}
	recorded, survey := make(map[placement.ChainID]bool, len(last)), t.versions.Survey
	t.editChainsOn(b.Node, t.putChain, func(c *placement.Chain, _ *placement.Holder) bool {
		t.forgetHolder(c, b.Node, placement.ReasonNodeRemoved)
		if _, found := slices.BinarySearch(last, c.ID); found {
			recorded[c.ID] = true
			t.recordDataLoss(c, b.Node)
		}
		return true
	})
	for _, id := range last {
		if !recorded[id] { // its copy was unlisted
			c := t.chain(id).Clone()
			t.recordDataLoss(c, b.Node)
			t.putChain(c)
		}
	}
	t.forgetUnlistedOn(b.Node)
	t.forgetVersionsOn(b.Node)
	removed, _ := t.nodes.Delete(b.Node)
	t.nodeCounts.replaceNode(removed, nil)
	if t.restoreGuard != nil {
		t.dropFromGuard(b.Node)
		t.adoptAfterGuard()
	}
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(b.Node), Deleted: true})
	t.entry.noteNode(b.Node, n, nil, t.rev)
	if t.versions.Survey > survey {
		t.bumpConfigGen() // every node learns that it must list its copies
	}
	t.maybeEndRepairPause()
	return Result{}
}

// RemovableRunning reports whether n may still be running, and can be removed nevertheless.
func (v *View) RemovableRunning(n *placement.Node) bool {
	return mayBeRunning(n.State) && mayRemove(&v.View, n).OK()
}

// mayRemove refuses a node that may be running, unless it is drained.
func mayRemove(v *placement.View, n *placement.Node) placement.Verdict {
	switch {
	case !mayBeRunning(n.State):
		return placement.Verdict{}
	case v.FeatureLevel < placement.ConditionsLevel:
		return placement.Refuse(placement.NodeNotEmpty, "node %s is %s; only a node that is dead or has left can be removed", n.ID, n.State)
	case n.Eligibility != placement.Drained:
		return placement.Refuse(placement.NodeNotEmpty, "node %s is %s; keep it running, and drain it first: holdfast node drain %s --wait", n.ID, n.State, n.ID)
	}
	return placement.Verdict{}
}

// refuseLastCopy returns the refusal to remove a node that has the last copy of some chains.
func (t *tx) refuseLastCopy(node placement.NodeID, last []placement.ChainID) Result {
	if t.level < VersionsLevel { // keep the old text, which the replicated request table stores
		return refuse(placement.LastCopy, "node %s has the only remaining copy of chain %s; bring it back, or remove it with --allow-data-loss and a reason", node, last[0])
	}
	what, then := "chain "+string(last[0]), "the data is given up"
	if len(last) > 1 {
		what += fmt.Sprintf(" and %d more", len(last)-1)
	}
	if t.keepsVersions(node) {
		then = "a chain goes back to its newest version on another disk, or begins empty if there is none"
	}
	return refuse(placement.LastCopy, "node %s has the only remaining copy of %s, as last written; start it again, or its disk in another machine. Only if the disk is lost for good, add --allow-data-loss and a reason: %s", node, what, then)
}

// recordDataLoss records that the last copy of c was removed with its node, and searches for an
// older version. Where that is impossible and no other holder has bytes, the chain begins empty.
func (t *tx) recordDataLoss(c *placement.Chain, node placement.NodeID) {
	t.recordDecision(c, placement.Decision{
		Kind: placement.KindDrop, Cause: placement.CauseForced, Chain: c.ID, From: node,
		ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore,
		Reason: placement.Reason{Name: placement.ReasonAllowDataLoss, Detail: t.op.Reason},
	}, placement.Accepted)
	if c.Spec.Acks != nil { // a database's member set determines what is lost (docs/internals/rules.md#r7)
		return
	}
	if t.beginVersionSearch(c, node) {
		return
	}
	// A copy that is being dropped is no source, so the chain must not wait for it. Its drop still stands. The
	// owner's copy is an exception, because it may yet be kept as unsaved.
	var dropping []placement.Holder
	for _, h := range c.Holders {
		switch {
		case h.Phase == placement.Pulling:
		case h.Phase == placement.Dropping && t.level >= feature.GivenUp && !t.isOwner(c, h.Node):
			dropping = append(dropping, h)
		default:
			return
		}
	}
	t.forgetContent(c)
	c.Holders = dropping
}

// forgetContent resets a chain to one that never had a copy (docs/internals/rules.md#s1). It cancels the
// open moves, which have no source left.
func (t *tx) forgetContent(c *placement.Chain) {
	for len(c.Moves) > 0 {
		t.cancelOpenMove(c, &c.Moves[0], placement.ReasonAllowDataLoss, "no copy is left to pull from")
	}
	c.Holders, c.EverReady, c.Content = nil, false, nil
	t.noteGivenUp(c)
}

// chainsWithDataOn returns the chains that have a copy with bytes on node: a listed one or, from feature
// level 2 on, an unlisted one.
func (t *tx) chainsWithDataOn(node placement.NodeID) []placement.ChainID {
	v := t.liveView()
	var list []placement.ChainID
	v.ChainsOn(node, func(c *placement.Chain, h *placement.Holder) bool {
		if h.Phase != placement.Pulling {
			list = append(list, c.ID)
		}
		return true
	})
	if t.level >= feature.Adoption {
		for _, s := range t.unlisted.onNode(node, "") {
			if s.Verdict != CopyDiscard && t.nonPoolChain(s.Chain) != nil {
				list = append(list, s.Chain)
			}
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}

// hasCopyExceptOn reports whether another node has the current content of c, in a listed copy, lost or not, or in an
// unlisted one. If node is "", all nodes count.
func (s *state) hasCopyExceptOn(c *placement.Chain, node placement.NodeID) bool {
	listed := func(h placement.Holder) bool {
		return h.Node != node && h.Phase == placement.Ready && h.SHA256 == c.SHA256()
	}
	unlisted := func(x UnlistedCopy) bool {
		return x.Node != node && x.Verdict != CopyDiscard && x.countsAsCurrent(c, x.Verdict)
	}
	return slices.ContainsFunc(c.Holders, listed) ||
		(s.level >= feature.Adoption && slices.ContainsFunc(s.unlisted.ofChain(c.ID), unlisted))
}
