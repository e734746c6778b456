package fsm

import (
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// commitContent makes stored bytes the current content if enough disks have them
// (docs/internals/rules.md#s3).
func (t *tx) commitContent(b *CommitContent) Result { return t.commitOrRefuse(b, false) }

// commitOrRefuse commits an upload, or remembers that it was refused. If keep is true, the replaced content
// stays on disk as a version.
func (t *tx) commitOrRefuse(b *CommitContent, keep bool) Result {
	r := t.tryCommit(b, keep)
	if !r.OK() {
		t.noteRefusedUpload(b)
	}
	return r
}

func (t *tx) tryCommit(b *CommitContent, keep bool) Result {
	old := t.chain(b.Chain)
	if old == nil {
		return unknownChain(b.Chain)
	}
	if verdict := old.MayHaveContent(); !verdict.OK() {
		return refused(verdict)
	}
	base := placement.Revision(0)
	if old.Content != nil {
		base = old.Content.Version
	}
	if verdict := t.owners.of(b.Chain).MayWrite(b.Token); !verdict.OK() {
		return refused(verdict)
	}
	switch {
	case b.Token != 0 && b.Token <= t.versions.of(b.Chain).fencedToken:
		return refuse(placement.StaleToken, "the content of chain %s was replaced after token %d was granted; give the chain back", b.Chain, b.Token)
	case !isSHA256(b.SHA256):
		return refuse(placement.Invalid, "sha256: %.80q is not a lower-case hexadecimal SHA-256", b.SHA256)
	case b.Size < 0 || b.Size > t.config.ContentSizeMax:
		return refuse(placement.TooLarge, "size: %d bytes; content_size_max is %d", b.Size, t.config.ContentSizeMax)
	case b.Lineage != "" && b.Lineage != t.lineage:
		return refuse(placement.StaleContent, "the content was stored before a snapshot was restored; send it again")
	case b.Base != base:
		return refuse(placement.StaleContent, "the content of chain %s is at version %d, not %d; read it again", b.Chain, base, b.Base)
	}
	c := old.Clone()
	stored := t.holdersWithUpload(c, b.Holders)
	if want := t.config.WriteCopiesFor(c.Spec); len(stored) < want {
		return refuse(placement.TooFewHolders, "%d of the %d disks that have the bytes still hold chain %s; %d must", len(stored), len(b.Holders), b.Chain, want)
	}
	// Nodes in maintenance may stop at any moment, so enough other nodes must have the upload
	// (docs/internals/rules.md#s26).
	absent := 0
	for _, node := range stored {
		if t.node(node).Absent() {
			absent++
		}
	}
	if left := len(stored) - absent; absent > 0 && left < c.StopFloor() {
		return refuse(placement.TooFewHolders, "without the nodes in maintenance, %d disks have the bytes of chain %s; %d must", left, b.Chain, c.StopFloor())
	}
	if old.SHA256() != b.SHA256 {
		t.noteContentCommit(old, b, keep)
		c.Content = &placement.Content{Version: t.nextRevision(), SHA256: b.SHA256, Size: b.Size}
		if t.level >= feature.Adoption {
			t.cancelAdoptions(c.ID)
			t.setForeignNodes(c)
		}
		t.repullStaleHolders(c, stored)
	} else if t.versions.of(c.ID).searchSince != 0 { // the client has uploaded the lost content again
		t.noteContentCommit(old, b, false)
	}
	for _, node := range stored {
		if h := c.Holder(node); h.Phase == placement.Pulling {
			t.markReady(c, node, b.Size)
		} else {
			t.confirmCopy(c, h, b.Size)
		}
	}
	t.putChain(c)
	return Result{Chain: c}
}

// awaitContent marks a chain without live copies as waiting for new content from a client:
// its holders then need no source (docs/internals/rules.md#s3). A new chain with a waiting client
// gets its copies before other chains.
func (t *tx) awaitContent(b *AwaitContent) Result {
	old := t.chain(b.Chain)
	if old == nil {
		return unknownChain(b.Chain)
	}
	if verdict := old.MayHaveContent(); !verdict.OK() {
		return refused(verdict)
	}
	v := t.liveView()
	isNew := old.Content == nil && v.Missing(old) > 0
	if old.AwaitsContent || !isNew && (!old.EverReady || v.LiveCount(old) > 0) {
		return Result{Chain: old}
	}
	c := old.Clone()
	c.AwaitsContent = true
	t.putChain(c)
	return Result{Chain: c}
}

// holdersWithUpload returns the nodes whose stored upload counts towards the commit. Such a node is still a
// pulling or ready holder, is not lost, and has the same incarnation and epoch as when it stored the
// upload.
func (t *tx) holdersWithUpload(c *placement.Chain, copies []StoredCopy) []placement.NodeID {
	var nodes []placement.NodeID
	for _, s := range copies {
		h, n := c.Holder(s.Node), t.node(s.Node)
		if h == nil || n == nil || h.Phase == placement.Dropping || h.Lost || h.Epoch != s.Epoch || n.Incarnation != s.Incarnation {
			continue
		}
		if !contains(nodes, s.Node) {
			nodes = append(nodes, s.Node)
		}
	}
	return nodes
}

// repullStaleHolders makes the holders that did not store an upload pull the new content, regardless of the
// limits on concurrent moves. Lost holders pull only once they are back (docs/internals/rules.md#s3).
func (t *tx) repullStaleHolders(c *placement.Chain, stored []placement.NodeID) {
	for i := range c.Holders {
		h := &c.Holders[i]
		switch {
		case h.Phase == placement.Dropping || h.Lost || contains(stored, h.Node):
		case t.restoreGuard != nil && t.level >= feature.Adoption && h.Phase == placement.Ready:
			h.Unconfirmed, h.Since = true, t.now // nothing is pulled under a restore guard (docs/internals/rules.md#s5); the node's inventory decides later
		default:
			t.pullAgain(c, h)
		}
	}
}

// pullAgain makes a holder pull the current content under a new epoch.
func (t *tx) pullAgain(c *placement.Chain, h *placement.Holder) {
	epoch := placement.Epoch(t.nextRevision())
	// An open move to this node, even one that was waiting, continues under the new epoch.
	if m := moveTo(c, h.Node, h.Epoch); m != nil && m.Phase != placement.MoveDropping {
		m.Phase, m.ToEpoch, m.BytesDone, m.BytesTotal = placement.MovePulling, epoch, 0, c.SizeBytes()
		m.Rate = 0 // the rate is measured again
		m.Marked = placement.Never
		m.MarkedBytes = 0
		m.Deadline = t.now.Add(t.config.MoveDeadline)
	} else {
		t.addMove(c, placement.Decision{To: h.Node, ScoreFrom: placement.NoScore, ScoreTo: placement.NoScore}, placement.Move{
			Cause: placement.CauseRepair, Mode: placement.PlaceFirst, ToEpoch: epoch, Unbudgeted: true,
		})
	}
	h.Phase, h.Epoch, h.Since, h.Lost, h.Unconfirmed = placement.Pulling, epoch, t.now, false, false
}
