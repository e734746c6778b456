package copies

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// The copy of a chain without content may grow all the time. Its size is committed only when it has changed by
// 1/sizeChangeDivisor, so a copy that doubles costs at most 36 items in the log, however often it is reported.
const (
	sizeChangeDivisor = 50
	sizeReportEvery   = 5 * time.Second // minimum time between two reports of SendSizes
)

// copySizes remembers the sizes that were passed to ReportSize, for as long as their copies exist.
type copySizes struct {
	chainAdded wait.Notifier // notified when a chain is first reported
	mu         sync.Mutex
	reported   map[placement.ChainID]placement.ReportItem
	// noSpace is the NoSpace flag of the runner's last report. Reports of sizes must repeat it, or they would clear it.
	noSpace atomic.Bool
}

// ReportSize sets the size of this node's copy of a chain without content. From then on it replaces
// the size that the runner reports for that copy. Other chains and sizes below 1 are ignored.
func (d *Service) ReportSize(chain placement.ChainID, bytes int64) {
	h := holderWithoutContent(d.consensus.View(), chain, d.node)
	if h == nil || bytes < 1 || bytes > placement.SizeBytesMax {
		return
	}
	d.sizes.mu.Lock()
	_, known := d.sizes.reported[chain]
	d.sizes.reported[chain] = placement.ReportItem{
		Chain: chain, Epoch: h.Epoch, Phase: placement.ReportReady, SizeBytes: bytes,
	}
	d.sizes.mu.Unlock()
	if !known {
		d.sizes.chainAdded.Notify()
	}
}

// SendSizes commits the sizes that were passed to ReportSize, until ctx ends. It compares them with the state each
// time, so a report that fails is repeated.
func (d *Service) SendSizes(ctx context.Context) error {
	for ctx.Err() == nil {
		added, view := d.sizes.chainAdded.Next(), d.consensus.View()
		items, idle := d.sizes.changedSizes(view, d.node)
		if idle {
			select {
			case <-added:
			case <-ctx.Done():
			}
			continue
		}
		// Wait until the runner's first full report, the inventory, is committed. Before that, noSpace is not known.
		if n := view.Node(d.node); len(items) > 0 && n != nil && n.Inventoried && n.Incarnation == d.member.Incarnation() {
			d.sendSizes(ctx, placement.Report{Node: d.node, Lineage: view.Lineage, Incarnation: n.Incarnation, Revision: view.Revision, Items: items})
		}
		wait.Sleep(ctx, sizeReportEvery)
	}
	return nil
}

// sendSizes sends a report of sizes. If the runner has changed its NoSpace flag meanwhile, the report may have
// overwritten the new value, so it is sent again.
func (d *Service) sendSizes(ctx context.Context, r placement.Report) {
	for again := true; again; again = r.NoSpace != d.sizes.noSpace.Load() {
		r.NoSpace = d.sizes.noSpace.Load()
		// The error is ignored, because SendSizes tries again later.
		_, _ = sendInParts(r, func(part placement.Report) (fsm.Result, error) { return d.sendReportPart(ctx, part) })
	}
}

// changedSizes returns the sizes that differ enough from the state to be committed, and forgets the copies that
// are gone. The second result is true if no copy is left.
func (s *copySizes) changedSizes(v *fsm.View, node placement.NodeID) (items []placement.ReportItem, idle bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, item := range s.reported {
		switch h := holderWithoutContent(v, id, node); {
		case h == nil || h.Epoch != item.Epoch:
			delete(s.reported, id)
		case h.Phase == placement.Ready && shouldCommitSize(v, h, item.SizeBytes):
			items = append(items, item)
		}
	}
	slices.SortFunc(items, func(a, b placement.ReportItem) int { return cmp.Compare(a.Chain, b.Chain) })
	return items, len(s.reported) == 0
}

// filterReport returns a runner's report with the sizes from ReportSize filled in, and without the items that
// would only change the size of a copy a little. The second result is true if nothing worth sending is left.
func (s *copySizes) filterReport(v *fsm.View, r placement.Report) (rest placement.Report, needless bool) {
	s.noSpace.Store(r.NoSpace)
	n := v.Node(r.Node)
	if n == nil || n.Incarnation != r.Incarnation || v.Lineage != r.Lineage {
		return r, false // the leader decides whether the report is outdated
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	rest = r
	rest.Items = make([]placement.ReportItem, 0, len(r.Items))
	for _, item := range r.Items {
		if item.Phase == placement.ReportReady && item.SHA256 == "" {
			if told, ok := s.reported[item.Chain]; ok && told.Epoch == item.Epoch {
				item.SizeBytes = told.SizeBytes
			}
			h := holderWithoutContent(v, item.Chain, r.Node)
			if !r.Inventory && h != nil && h.Epoch == item.Epoch && h.Phase == placement.Ready &&
				!shouldCommitSize(v, h, item.SizeBytes) {
				continue
			}
		}
		rest.Items = append(rest.Items, item)
	}
	return rest, len(rest.Items) == 0 && len(r.Items) > 0 && r.NoSpace == n.NoSpace
}

// holderWithoutContent returns the node's copy of a chain that has no content, or nil.
func holderWithoutContent(v *fsm.View, chain placement.ChainID, node placement.NodeID) *placement.Holder {
	if c := v.Chain(chain); c != nil && c.Content == nil {
		return c.Holder(node)
	}
	return nil
}

// shouldCommitSize reports whether the size of a ready copy is worth a log entry.
func shouldCommitSize(v *fsm.View, h *placement.Holder, bytes int64) bool {
	change := max(bytes-h.SizeBytes, h.SizeBytes-bytes)
	return v.FeatureLevel >= placement.GoalsLevel && bytes > 0 && change > h.SizeBytes/sizeChangeDivisor
}
