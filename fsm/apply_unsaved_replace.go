package fsm

import (
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/pulls"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A new copy may replace an unsaved one on the same node (docs/internals/rules.md#s38). The old copy must stay until
// the new one is complete, because the source may fail. The new one must not count until the old one is gone, or a
// service that finds both could serve the old one and pass it on.
//
// So the complete copy waits for an inventory that lists it alone. Only a node that lists both copies gets a discard.
// A runner that overwrites the old copy may ignore that order, or even take it for one to delete the new copy.
//
// No inventory is needed if the report of the new copy also calls the old one ready or gone, as package holder does.

// ReplacedCopies returns the unsaved copies of a chain that a new copy on the node replaces, and must wait for. The new
// copy counts only once they are gone (docs/internals/rules.md#s38).
func (v *View) ReplacedCopies(node placement.NodeID, chain placement.ChainID) []UnlistedCopy {
	return v.unlisted.replacedOn(node, chain)
}

func (u unlistedCopies) replacedOn(node placement.NodeID, chain placement.ChainID) []UnlistedCopy {
	return slices.DeleteFunc(u.onNode(node, chain), func(x UnlistedCopy) bool {
		return x.Verdict == CopyAdopt || (!x.Interrupted && !x.GivesWay) || u.sharesEpoch(x)
	})
}

// sharesEpoch reports whether the node has another copy of the chain under the epoch of x, such as an upload that was
// never committed. A discard would erase both, so it may never be sent; see [View.tasksWithoutList].
func (u unlistedCopies) sharesEpoch(x UnlistedCopy) bool {
	isOther := func(y UnlistedCopy) bool { return y.Epoch == x.Epoch && y != x }
	return slices.ContainsFunc(u.onNode(x.Node, x.Chain), isOther)
}

// isDiscarding reports whether the node has been told to delete a copy that a new one replaces.
func (u unlistedCopies) isDiscarding(node placement.NodeID, chain placement.ChainID) bool {
	return slices.ContainsFunc(u.replacedOn(node, chain), func(x UnlistedCopy) bool { return x.Verdict == CopyDiscard })
}

// copiesReplacedBy returns the unsaved copies for which the pulling copy h must wait.
func (t *tx) copiesReplacedBy(c *placement.Chain, h *placement.Holder) []UnlistedCopy {
	if t.level < feature.GiveWay || !t.node(h.Node).HasRunner() {
		return nil
	}
	return slices.DeleteFunc(t.unlisted.replacedOn(h.Node, c.ID), func(x UnlistedCopy) bool { return x.Epoch == h.Epoch })
}

// finishPull handles a report that the pulling copy h is complete, and reports whether the copy counts now. c must be
// a writable clone.
func (t *tx) finishPull(b *placement.Report, c *placement.Chain, h *placement.Holder, size int64) bool {
	isAlone, isNewlyDiscarded := true, false
	for _, x := range t.copiesReplacedBy(c, h) {
		isAlone = isAlone && x.isReportedGone(b)
		if x.Verdict != CopyDiscard && x.isReportedAs(b, placement.ReportReady) {
			t.discardCopy(x)
			isNewlyDiscarded = true
		}
	}
	wasWaiting := t.isWaitingCopy(c, h)
	if !wasWaiting {
		t.onPullDone(c, h, size)
	}
	if isAlone {
		return true
	}
	if wasWaiting && !isNewlyDiscarded {
		hasSeenRequest := b.Revision >= c.Revision && !t.unlisted.isDiscarding(h.Node, c.ID)
		return hasSeenRequest && t.now.Sub(h.Since) >= pulls.AnswerWait // such a runner would never send the inventory
	}
	t.makeCopyWait(c, h, size)
	t.ignoreInventoriesBefore(h.Node, t.rev) // an older one would erase the record of the waiting copy
	return false
}

// isReportedGone reports whether b says that s has been overwritten, or deleted unasked. A discard that is answered
// after the new copy's item does not count, because the runner may then have deleted that copy too.
func (s UnlistedCopy) isReportedGone(b *placement.Report) bool {
	isDropped := s.Verdict != CopyDiscard && s.isReportedAs(b, placement.ReportDropped)
	return isDropped || s.isReportedAs(b, placement.ReportLost)
}

// isReportedAs reports whether b has an item about s with the given phase.
func (s UnlistedCopy) isReportedAs(b *placement.Report, phase placement.ReportPhase) bool {
	return slices.ContainsFunc(b.Items, func(item placement.ReportItem) bool {
		return item.Chain == s.Chain && item.Epoch == s.Epoch && item.Phase == phase
	})
}

// awaitReplacedCopies handles an inventory that lists the pulling copy h. If it also lists a copy that h replaces, that
// copy is discarded, and the result is true. c must be a writable clone.
func (t *tx) awaitReplacedCopies(
	c *placement.Chain, h *placement.Holder, size int64, held []*placement.ReportItem,
) (waits bool) {
	wasDiscarding := t.unlisted.isDiscarding(h.Node, c.ID)
	for _, x := range t.copiesReplacedBy(c, h) {
		if slices.ContainsFunc(held, func(item *placement.ReportItem) bool { return item.Epoch == x.Epoch }) {
			t.discardCopy(x)
			waits = true
		}
	}
	switch {
	case !waits:
	case wasDiscarding && t.isWaitingCopy(c, h):
		h.Since = t.now // the next inventory is due later, but the deadline stays
		t.setChain(c.Clone())
	default:
		t.makeCopyWait(c, h, size)
	}
	return waits
}

// makeCopyWait records that the pulling copy h is complete, but does not count yet.
func (t *tx) makeCopyWait(c *placement.Chain, h *placement.Holder, size int64) {
	// If the move is called off meanwhile, this record lets the chain adopt or discard the new copy.
	t.unlisted.set(UnlistedCopy{
		Node: h.Node, Chain: c.ID, Epoch: h.Epoch, SHA256: c.SHA256(), SizeBytes: size, Verdict: CopyWait,
	})
	h.Since = t.now
	if m := moveTo(c, h.Node, h.Epoch); m != nil {
		m.BytesDone, m.BytesTotal = size, size
		m.Deadline = t.now.Add(t.config.MoveDeadline)
		if m.Mode == placement.PlaceFirst {
			m.Unbudgeted = true // nothing is left to copy, and no victim is gone yet
		}
	}
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(h.Node)})
	t.putChain(c.Clone())
}

// isWaitingCopy reports whether h is complete, but still pulling because of [tx.makeCopyWait].
func (s *state) isWaitingCopy(c *placement.Chain, h *placement.Holder) bool {
	x, found := s.unlisted.get(UnlistedCopy{Node: h.Node, Chain: c.ID, Epoch: h.Epoch, SHA256: c.SHA256()})
	return found && x.isWaitingFor(c, s.level)
}

// isWaitingFor reports whether s is the record that [tx.makeCopyWait] has made for a holder of c, which may be nil.
func (s UnlistedCopy) isWaitingFor(c *placement.Chain, level int) bool {
	if level < feature.GiveWay || c == nil || s.Verdict != CopyWait || s.isForeignOrDoubted() {
		return false
	}
	h := c.Holder(s.Node)
	return h != nil && h.Phase == placement.Pulling && h.Epoch == s.Epoch && s.SHA256 == c.SHA256()
}

// awaitsInventory reports whether s is a waiting copy whose next step is an inventory of its node.
func (v *View) awaitsInventory(s UnlistedCopy) bool {
	return s.isWaitingFor(v.Chain(s.Chain), v.FeatureLevel) && !v.unlisted.isDiscarding(s.Node, s.Chain)
}

// noteOverdueAnswers gives a node a new revision if its answer about a waiting copy has become overdue between two
// seconds of cluster time. An external runner is then asked in another way, but may skip a revision that it has seen.
func (s *state) noteOverdueAnswers(fromSecond, untilSecond placement.Time) {
	s.moveDeadlines.Scan(func(d moveDeadline) bool {
		c := s.chain(d.chain)
		if h := c.Holder(d.node); h != nil && s.isWaitingCopy(c, h) {
			second := h.Since.Add(pulls.AnswerWait) / placement.Time(time.Second)
			if fromSecond <= second && second < untilSecond {
				s.noteChange(Change{Revision: s.nextRevision(), Kind: ChangeNode, ID: string(d.node)})
			}
		}
		return true
	})
}

// discardBeforeAdoption discards the node's unsaved copies of a chain if the chain adopts a newer copy there. That is
// the complete copy of a move that was called off. An external runner could not tell which of the two to adopt.
func (t *tx) discardBeforeAdoption(node placement.NodeID, id placement.ChainID) {
	if t.level < feature.GiveWay {
		return
	}
	copies := t.unlisted.onNode(node, id) // the oldest first
	isAdopted := func(x UnlistedCopy) bool { return x.Verdict == CopyAdopt && !x.isForeignOrDoubted() }
	for _, x := range copies[:max(slices.IndexFunc(copies, isAdopted), 0)] {
		if x.isExpiring() {
			x.GivesWay = true
			t.discardCopy(x)
		}
	}
}

// endDiscardBackoff lets a chain adopt the node's complete copy, after a drop there. If the move has timed out
// while that copy waited for the drop, the reason to back off from the node is gone.
func (t *tx) endDiscardBackoff(node placement.NodeID, id placement.ChainID) {
	old := t.nonPoolChain(id)
	isComplete := func(x UnlistedCopy) bool { return x.Verdict != CopyDiscard && !x.isForeignOrDoubted() }
	if old == nil || !old.BackedOff(node, t.now) || !slices.ContainsFunc(t.unlisted.onNode(node, id), isComplete) {
		return
	}
	c := old.Clone()
	c.Backoffs = withoutBackoff(c.Backoffs, node)
	t.putChain(c)
}
