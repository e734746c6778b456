package fsm

import (
	"fmt"
	"slices"
	"strings"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// applyReport applies a node's report about its copies. Reports of another lineage or
// incarnation are refused, and items of another epoch are ignored (invariant fenced).
func (t *tx) applyReport(body *Report) Result {
	b := (*placement.Report)(body)
	old := t.node(b.Node)
	switch {
	case old == nil:
		return unknownNode(b.Node)
	case b.Lineage != t.lineage:
		return refuse(placement.StaleEpoch, "the report is of lineage %q, the cluster of %q", b.Lineage, t.lineage)
	case b.Incarnation != old.Incarnation:
		return refuse(placement.StaleEpoch, "the report is of incarnation %d, node %s is at %d", b.Incarnation, b.Node, old.Incarnation)
	}
	for i := range b.Items {
		if err := checkItem(&b.Items[i], t.level); err != nil {
			return refuse(placement.Invalid, "reports[%d]: %v", i, err)
		}
		if b.Inventory && !b.Covers(b.Items[i].Chain) {
			return refuse(placement.Invalid, "reports[%d]: chain %.40q is outside the part of the inventory after %.40q until %.40q", i, b.Items[i].Chain, b.After, b.Until)
		}
	}
	if old.NoSpace != b.NoSpace {
		n := *old
		n.NoSpace = b.NoSpace
		t.putNode(&n)
		t.retryIfMoreSpace(old, &n)
	}
	var r Result
	var held []placement.ReportItem // the ready copies, if the report is an inventory
	for i := range b.Items {
		if item := &b.Items[i]; b.Inventory && item.Phase == placement.ReportReady {
			held = append(held, *item)
		} else {
			t.applyReportItem(b, item)
		}
	}
	if b.Inventory {
		r.Copies = t.applyInventory(b, held)
	}
	t.endDrain(b.Node)
	return r
}

// applyReportItem applies a report about one assigned copy.
func (t *tx) applyReportItem(b *placement.Report, item *placement.ReportItem) {
	node := b.Node
	if item.Phase == placement.ReportDropped {
		foreign := t.level >= feature.Adoption && (item.Foreign || item.Epoch == 0)
		isReplacing := t.level >= feature.GiveWay && len(t.unlisted.replacedOn(node, item.Chain)) > 0
		if t.dropUnlisted(node, item.Chain, item.Epoch, foreign) {
			if isReplacing {
				t.endDiscardBackoff(node, item.Chain)
			}
			t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeNode, ID: string(node)})
			t.ignoreInventoriesBefore(node, t.rev)
			t.updateForeignNodes(item.Chain)
		}
	}
	old := t.nonPoolChain(item.Chain)
	if item.Phase == placement.ReportLost {
		if t.forgetLostCopy(b, item); old != nil && item.SHA256 != old.SHA256() && t.keepsVersions(node) {
			return // the lost copy is another version, even if it has the holder's epoch
		}
	}
	if old == nil || (item.Phase == placement.ReportKept && t.isStaleKeptReport(old, b, item)) {
		return
	}
	h := old.Holder(node)
	if h == nil && item.Phase == placement.ReportKept {
		t.cancelDiscard(old, node, item)
		return
	}
	if h == nil || h.Epoch != item.Epoch {
		return
	}
	c := old.Clone()
	h = c.Holder(node)
	switch {
	case item.Phase == placement.ReportKept && h.Phase == placement.Dropping:
		if !t.cancelDrop(c, h, item.Successor) {
			return
		}
	case item.Phase == placement.ReportPulling && h.Phase == placement.Pulling:
		if t.recordProgress(c, h, item) {
			t.setChain(c)
		}
		return
	case item.Phase == placement.ReportReady && h.Phase == placement.Pulling && item.SHA256 == c.SHA256():
		if !t.finishPull(b, c, h, item.SizeBytes) {
			return
		}
		t.markReady(c, node, item.SizeBytes)
	case item.Phase == placement.ReportReady && t.hasNewSize(c, h, item):
		t.setCopySize(c, h, item.SizeBytes)
		return
	case item.Phase == placement.ReportFailed && h.Phase == placement.Pulling:
		t.onPullFailed(c, node, item)
	case item.Phase == placement.ReportDropped && h.Phase == placement.Dropping,
		item.Phase == placement.ReportLost && h.Phase != placement.Pulling && c.Revision <= b.Revision:
		t.forgetHolder(c, node, placement.ReasonVictimGone)
	default:
		return
	}
	t.putChain(c)
}

// isStaleKeptReport reports whether a node's refusal to drop a copy is outdated, because the chain's
// content or the copy's successor has changed since. The epoch still matches, but the node may have deleted
// the copy by now.
func (t *tx) isStaleKeptReport(c *placement.Chain, b *placement.Report, item *placement.ReportItem) bool {
	next := c.Holder(item.Successor)
	replaced := next != nil && b.Revision != 0 && b.Revision < placement.Revision(next.Epoch)
	written := item.SHA256 != "" && item.SHA256 != c.SHA256()
	return t.level >= feature.Late && (replaced || written)
}

// markReady marks a pulling holder ready and continues its move.
func (t *tx) markReady(c *placement.Chain, node placement.NodeID, size int64) {
	h := c.Holder(node)
	t.confirmCopy(c, h, size)
	h.Phase, h.Since = placement.Ready, t.now
	if size > c.SizeBytes() {
		t.raiseReservedSpace(c)
	}
	c.Failures, c.Quarantine = 0, nil
	c.Backoffs = withoutBackoff(c.Backoffs, node)
	if !t.isAdopting(c, node) && !t.hasNoTask(c, node) {
		t.clearFailedPulls(node)
	}
	t.forgetSupersededCopies(c, node)
	if m := moveTo(c, node, h.Epoch); m != nil {
		t.onTargetReady(c, m)
	}
}

// confirmCopy marks h as a confirmed copy of the current content.
func (t *tx) confirmCopy(c *placement.Chain, h *placement.Holder, size int64) {
	if !c.EverReady {
		t.keepUnlistedForOperator(c)
	}
	h.Unconfirmed, h.Lost = false, false
	h.SHA256, h.SizeBytes = c.SHA256(), size
	if c.Content != nil {
		h.SizeBytes = c.Content.Size
	}
	c.EverReady, c.AwaitsContent = true, c.AwaitsContent && c.Content == nil
}

// cancelDrop makes a dropping holder ready again, and reports whether it did. This happens if no live copy
// is left, or if the successor, the copy that was to replace it, has failed verification. The successor is
// then dropped instead.
func (t *tx) cancelDrop(c *placement.Chain, h *placement.Holder, successor placement.NodeID) bool {
	if h.SHA256 != c.SHA256() {
		return false
	}
	next := c.Holder(successor)
	if v := t.liveView(); next == nil && (v.LiveCount(c) > 0 || c.BackedOff(h.Node, t.now)) {
		return false // there is another successor by now, or this copy is itself damaged
	}
	node := h.Node
	h.Phase, h.Since, h.Lost, h.Unconfirmed = placement.Ready, t.now, false, false
	closeDroppingMove(c, node)
	if next != nil && next.Phase != placement.Dropping {
		t.dropCorruptCopy(c, successor, node)
	}
	return true
}

// cancelDiscard adopts an unlisted copy that was to be discarded, because the chain's only live copy has
// failed verification. The failed copy is dropped instead.
func (t *tx) cancelDiscard(old *placement.Chain, node placement.NodeID, item *placement.ReportItem) {
	next := old.Holder(item.Successor)
	v := t.liveView()
	for _, s := range t.unlisted.onNode(node, old.ID) {
		if s.Epoch != item.Epoch || s.Verdict != CopyDiscard || !s.madeByCluster() || s.SHA256 != old.SHA256() ||
			next == nil || !v.Live(old, next) || v.LiveCount(old) > 1 {
			continue
		}
		s.Verdict = CopyAdopt
		t.unlisted.set(s)
		c := old.Clone()
		t.dropCorruptCopy(c, item.Successor, node)
		t.adoptOnNode(c, node)
		return
	}
}

// dropCorruptCopy drops the copy on badNode, whose bytes differ from those on goodNode.
func (t *tx) dropCorruptCopy(c *placement.Chain, badNode, goodNode placement.NodeID) {
	text := fmt.Sprintf("its copy is not the content that node %s has", goodNode)
	t.recordDecision(c, placement.Decision{
		Kind: placement.KindDrop, Cause: placement.CauseRepair, Chain: c.ID, ChainRevision: c.Revision, From: badNode,
		ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore, Reason: placement.Reason{Name: placement.ReasonWrongBytes, Detail: text},
	}, placement.Accepted)
	t.noteTargetFailure(c, badNode, text, false)
	t.beginDrop(c, badNode)
}

func withoutBackoff(list []placement.Backoff, node placement.NodeID) []placement.Backoff {
	var rest []placement.Backoff
	for _, b := range list {
		if b.Node != node {
			rest = append(rest, b)
		}
	}
	return rest
}

// onPullFailed removes a failed target and backs off from it. After several failures in a
// row, the chain is quarantined.
func (t *tx) onPullFailed(c *placement.Chain, node placement.NodeID, item *placement.ReportItem) {
	text := truncate(item.Error)
	epoch := c.Holder(node).Epoch
	c.AwaitsContent = false // the node has tried to pull, so no client upload is under way
	t.noteTargetFailure(c, node, text, t.lackedSpace(text, item.NoSpace))
	if m := moveTo(c, node, epoch); m != nil {
		t.cancelOpenMove(c, m, placement.ReasonTargetFailed, text)
	} else {
		removeHolder(c, node)
	}
}

// noteTargetFailure makes the chain back off from a target that has failed. Unless the target's disk was
// full, the failure also counts towards a quarantine of the node and of the chain.
func (t *tx) noteTargetFailure(c *placement.Chain, node placement.NodeID, text string, diskFull bool) {
	failures := 1
	for _, b := range c.Backoffs {
		if b.Node == node {
			failures = b.Failures + 1
		}
	}
	if diskFull {
		failures = min(failures, noSpaceFailuresMax)
	}
	c.Backoffs = append(withoutBackoff(c.Backoffs, node), placement.Backoff{
		Node: node, Failures: failures, Until: t.now.Add(t.config.BackoffFor(failures)),
	})
	if len(c.Backoffs) > backoffsMax {
		c.Backoffs = c.Backoffs[1:] // drop the oldest backoff
	}
	if diskFull {
		return
	}
	t.noteFailedPull(node, c.ID)
	c.Failures++
	if over := int(c.Failures) - t.config.QuarantineAfter; over >= 0 {
		since := t.now
		if c.Quarantine != nil {
			since = c.Quarantine.Since
		}
		c.Quarantine = &placement.Quarantine{
			Since: since, Until: t.now.Add(t.config.BackoffFor(over + 1)), Failures: int(c.Failures), Error: text,
		}
	}
}

// failedPullsMax is the number of chains whose pulls must fail on a node, without a
// success, before the node is quarantined.
const failedPullsMax = 3

// noteFailedPull records that a pull of a chain failed on a node. A node on which the pulls
// of several chains fail is quarantined.
func (t *tx) noteFailedPull(id placement.NodeID, chain placement.ChainID) {
	old := t.node(id)
	if t.level < feature.FailedPulls || old == nil || old.NoSpace || old.Eligibility != placement.Eligible ||
		slices.Contains(old.FailedPulls, chain) {
		return
	}
	n := *old
	n.FailedPulls = append(slices.Clone(old.FailedPulls), chain)
	if len(n.FailedPulls) >= failedPullsMax {
		if !t.mayQuarantine() {
			return
		}
		n.Eligibility, n.Falls, n.FailedPulls = placement.NodeQuarantined, []placement.Time{t.now}, nil
	}
	t.putNode(&n)
}

func (t *tx) clearFailedPulls(id placement.NodeID) {
	if old := t.node(id); old != nil && old.FailedPulls != nil {
		n := *old
		n.FailedPulls = nil
		t.putNode(&n)
	}
}

// backoffsMax is the maximum number of failed targets that a chain remembers.
const backoffsMax = 64

// checkItem returns an error that names the invalid field.
func checkItem(r *placement.ReportItem, level int) error {
	if _, err := placement.ParseChainID(string(r.Chain)); err != nil {
		return err
	}
	switch r.Phase {
	case placement.ReportPulling, placement.ReportReady, placement.ReportFailed, placement.ReportDropped, placement.ReportLost:
	case placement.ReportKept:
		if level < feature.Adoption {
			return fmt.Errorf("phase: %q is not known at feature level %d", r.Phase, level)
		}
	default:
		return fmt.Errorf("phase: %.40q is none of pulling, ready, failed, dropped, lost", r.Phase)
	}
	if r.SHA256 != "" && !isSHA256(r.SHA256) {
		return fmt.Errorf("sha256: %.80q is not a lower-case hexadecimal SHA-256", r.SHA256)
	}
	if r.Data != "" && level < placement.KeptDataLevel {
		return fmt.Errorf("data: it is not known at feature level %d", level)
	}
	if r.Origin != "" && level < feature.Steady {
		return fmt.Errorf("origin: it is not known at feature level %d", level)
	}
	if err := placement.CheckText("origin", r.Origin); err != nil {
		return err
	}
	if len(r.Data) > placement.DataIDMax {
		return fmt.Errorf("data: %.80q has more than %d bytes", r.Data, placement.DataIDMax)
	}
	if min(r.SizeBytes, r.BytesDone, r.BytesTotal) < 0 || max(r.SizeBytes, r.BytesDone, r.BytesTotal) > placement.SizeBytesMax {
		return fmt.Errorf("size_bytes, bytes_done and bytes_total must be within 0..%d", int64(placement.SizeBytesMax))
	}
	return nil
}

// isSHA256 reports whether s is a SHA-256 in lower-case hexadecimal.
func isSHA256(s string) bool {
	return len(s) == 64 && strings.Trim(s, "0123456789abcdef") == ""
}

func contains(nodes []placement.NodeID, node placement.NodeID) bool {
	for _, n := range nodes {
		if n == node {
			return true
		}
	}
	return false
}
