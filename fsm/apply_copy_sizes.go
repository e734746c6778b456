package fsm

import "github.com/holdfast-cluster/holdfast/placement"

// A chain without content is written by the user's service, so its copies grow and shrink in place. From
// feature level 7 on they count with the size that their nodes last reported (docs/internals/rules.md#s10).

// hasNewSize reports whether a node's report changes the size of a ready copy. A reported size of 0 is
// ignored, because a runner that knows no sizes leaves the field out.
func (t *tx) hasNewSize(c *placement.Chain, h *placement.Holder, item *placement.ReportItem) bool {
	return t.level >= placement.GoalsLevel && isReadyAndEmpty(c, h) && item.SHA256 == "" &&
		item.SizeBytes > 0 && item.SizeBytes != h.SizeBytes
}

// setCopySize stores the new size of a ready copy. The chain keeps its revision. Otherwise a steadily
// growing chain would keep invalidating the scheduler's decisions, and waking clients that wait for
// changes.
func (t *tx) setCopySize(c *placement.Chain, h *placement.Holder, size int64) {
	h.SizeBytes = size
	t.raiseReservedSpace(c)
	t.setChain(c)
	t.noteChange(Change{Revision: t.nextRevision(), Kind: ChangeSize, ID: string(c.ID)})
}

// raiseReservedSpace raises the space that a chain's pulling copies reserve to the size of its largest ready
// copy, if that exceeds the size in the spec.
func (t *tx) raiseReservedSpace(c *placement.Chain) {
	if c.Content != nil {
		return
	}
	v := t.liveView()
	size := v.SizeOf(c)
	if size == c.SizeBytes() {
		return
	}
	for i := range c.Holders {
		if h := &c.Holders[i]; h.Phase == placement.Pulling {
			h.SizeBytes = max(h.SizeBytes, size)
			if m := moveTo(c, h.Node, h.Epoch); m != nil {
				m.BytesTotal = max(m.BytesTotal, size)
			}
		}
	}
}
