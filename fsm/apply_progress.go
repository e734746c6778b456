package fsm

import (
	"cmp"
	"time"

	"github.com/tidwall/btree"

	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/internal/pulls"
	"github.com/holdfast-cluster/holdfast/placement"
)

// recordProgress extends a move's deadline if bytes have arrived (docs/internals/rules.md#s8). It reports
// whether anything changed. The chain keeps its revision.
func (t *tx) recordProgress(c *placement.Chain, h *placement.Holder, item *placement.ReportItem) bool {
	m := moveTo(c, h.Node, h.Epoch)
	if m == nil || item.BytesDone <= m.BytesDone {
		return false
	}
	m.BytesDone, m.BytesTotal = item.BytesDone, max(item.BytesTotal, item.BytesDone)
	m.Deadline = t.now.Add(t.config.MoveDeadline)
	if t.level < feature.Steady {
		return true
	}
	t.extendQueuedDeadlines(c, m)
	// Measure no rate for a database: an adapter's byte count shows that its copy advances, but not how fast.
	if took := t.now.Sub(max(m.Marked, h.Since)); took >= t.config.MoveDeadline && c.Spec.Acks == nil {
		m.Rate = rateOf(m.BytesDone-m.MarkedBytes, took)
		m.Marked = t.now
		m.MarkedBytes = m.BytesDone
		t.notePullRate(h.Node, m.Rate)
		t.markIfSlow(c, m)
	}
	return true
}

// slowNodeDeadlineFactor is how long a node counts as slow after its last slow pull, in multiples of
// Config.MoveDeadline.
const slowNodeDeadlineFactor = 3

// markIfSlow marks the target of a move as slow if other nodes should be much faster, so that those get the
// next copies.
func (t *tx) markIfSlow(c *placement.Chain, m *placement.Move) {
	v := t.liveView()
	size := max(m.BytesTotal, v.SizeOf(c))
	if pulls.FasterNodes(&v, m.To, size, float64(size-m.BytesDone)/float64(m.Rate)) != nil {
		n := *t.node(m.To)
		n.CrawlsUntil = t.now.Add(slowNodeDeadlineFactor * t.config.MoveDeadline)
		t.putNode(&n)
	}
}

// rateSampleBytesMin is the size of the smallest finished copy that is used to measure a node's pull rate.
const rateSampleBytesMin = 16 << 20

// onPullDone extends the deadlines of a node's queued pulls and updates its pull rate, after the node has
// finished a copy of the given size.
func (t *tx) onPullDone(c *placement.Chain, h *placement.Holder, size int64) {
	m := moveTo(c, h.Node, h.Epoch)
	if m == nil || t.level < feature.Steady {
		return
	}
	t.extendQueuedDeadlines(c, m)
	if size < rateSampleBytesMin || h.Source == "" || c.Spec.Acks != nil || t.isAdopting(c, h.Node) {
		return
	}
	// The elapsed time may include time in the queue, so this rate is a lower bound. Use it only to raise the
	// node's rate.
	if rate := rateOf(size-m.MarkedBytes, t.now.Sub(max(m.Marked, h.Since))); rate > t.node(h.Node).PullRate {
		t.notePullRate(h.Node, rate)
	}
}

// rateOf returns bytes per second, but at least 1.
func rateOf(bytes int64, took time.Duration) int64 {
	return max(bytes/int64(max(took/time.Second, 1)), 1)
}

// notePullRate stores how fast a node pulls copies. The node keeps its revision, because no reader waits
// for this change.
func (t *tx) notePullRate(id placement.NodeID, rate int64) {
	n := *t.node(id)
	n.PullRate = rate
	old, _ := t.nodes.Set(id, &n)
	t.nodeCounts.replaceNode(old, &n)
}

// extendQueuedDeadlines extends the deadlines of the pulls that are queued on a node, because a running pull there
// has made progress (docs/internals/rules.md#s35). Otherwise the queued pulls would time out behind a large
// copy. Each deadline is extended at most once per tenth of Config.MoveDeadline.
func (t *tx) extendQueuedDeadlines(c *placement.Chain, running *placement.Move) {
	deadline := t.now.Add(t.config.MoveDeadline)
	recent := deadline.Add(-t.config.MoveDeadline / 10)
	var waiting []*placement.Chain
	t.moveDeadlines.Ascend(moveDeadline{node: running.To}, func(d moveDeadline) bool {
		if d.node != running.To || d.at > recent {
			return false
		}
		if other := t.chain(d.chain); d.chain != c.ID && t.isQueuedBehind(other, running) {
			waiting = append(waiting, other.Clone())
		}
		return true
	})
	for _, other := range waiting {
		m := moveTo(other, running.To, other.Holder(running.To).Epoch)
		m.Deadline = deadline
		m.Marked = t.now
		m.MarkedBytes = m.BytesDone
		t.setChain(other)
	}
}

// isQueuedBehind reports whether the chain's pull is waiting for a running move to the same node. That is
// so if the pull has not begun, if it is complete but waits to replace an unsaved copy, or if the running move is
// more urgent. Any other pull without progress is stuck.
func (t *tx) isQueuedBehind(c *placement.Chain, running *placement.Move) bool {
	h, v := c.Holder(running.To), t.liveView()
	if h == nil || c.Spec.Acks != nil || c.AwaitsContent || v.LiveCount(c) == 0 {
		return false // the copy does not use the pull queue, or has no source
	}
	m := moveTo(c, h.Node, h.Epoch)
	return m != nil && (m.BytesDone == 0 || t.isWaitingCopy(c, h) || pulls.Urgency(running.Cause) < pulls.Urgency(m.Cause))
}

// moveDeadline is an entry in the index of the moves that are pulling.
type moveDeadline struct {
	node  placement.NodeID
	at    placement.Time
	chain placement.ChainID
}

func newDeadlines() *btree.BTreeG[moveDeadline] {
	return btree.NewBTreeGOptions(func(a, b moveDeadline) bool {
		if a.node != b.node {
			return a.node < b.node
		}
		return cmp.Or(cmp.Compare(a.at, b.at), cmp.Compare(a.chain, b.chain)) < 0
	}, btree.Options{NoLocks: true})
}

// indexDeadline adds (sign +1) or removes (-1) the deadline of a move.
func (s *state) indexDeadline(c *placement.Chain, m *placement.Move, sign int) {
	switch d := (moveDeadline{m.To, m.Deadline, c.ID}); {
	case m.Phase != placement.MovePulling || m.Deadline == placement.Never:
	case sign > 0:
		s.moveDeadlines.Set(d)
	default:
		s.moveDeadlines.Delete(d)
	}
}

// avoidSlowTarget keeps a chain's next copy away from a node that was too slow. The failure counts against
// the chain, not the node, so that the copy is not restarted forever.
func (t *tx) avoidSlowTarget(c *placement.Chain, node placement.NodeID) {
	backoff := placement.Backoff{Node: node, Until: t.now.Add(t.config.MoveDeadline)}
	c.Backoffs = append(withoutBackoff(c.Backoffs, node), backoff)
	c.Failures++
}
