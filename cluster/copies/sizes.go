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

// A copy without content may grow all the time. Its size is committed only when it has changed by
// 1/sizeStep, so a copy that doubles costs at most 36 items in the log, however often it is reported.
const (
	sizeStep  = 50
	sizeEvery = 5 * time.Second // minimum between two reports of what ReportSize was told
)

// sizes are those that ReportSize was told, kept as long as their copies.
type sizes struct {
	added wait.Notifier // a chain is new in told
	mu    sync.Mutex
	told  map[placement.ChainID]placement.ReportItem
	// noSpace is the flag of the runner's last report. Every report must repeat it.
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
	_, known := d.sizes.told[chain]
	d.sizes.told[chain] = placement.ReportItem{Chain: chain, Epoch: h.Epoch, Phase: placement.ReportReady, SizeBytes: bytes}
	d.sizes.mu.Unlock()
	if !known {
		d.sizes.added.Notify()
	}
}

// SendSizes commits what ReportSize was told, until ctx ends. It compares with the state each time,
// so a report that fails is repeated.
func (d *Service) SendSizes(ctx context.Context) error {
	for ctx.Err() == nil {
		added, view := d.sizes.added.Next(), d.consensus.View()
		items, idle := d.sizes.due(view, d.node)
		if idle {
			select {
			case <-added:
			case <-ctx.Done():
			}
			continue
		}
		// The inventory comes first, and has set noSpace.
		if n := view.Node(d.node); len(items) > 0 && n != nil && n.Inventoried && n.Incarnation == d.member.Incarnation() {
			d.sendSizes(ctx, placement.Report{Node: d.node, Lineage: view.Lineage, Incarnation: n.Incarnation, Revision: view.Revision, Items: items})
		}
		wait.Sleep(ctx, sizeEvery)
	}
	return nil
}

// sendSizes sends r, and again if it may have undone a newer noSpace of the runner.
func (d *Service) sendSizes(ctx context.Context, r placement.Report) {
	for again := true; again; again = r.NoSpace != d.sizes.noSpace.Load() {
		r.NoSpace = d.sizes.noSpace.Load()
		_, _ = sendInParts(r, func(part placement.Report) (fsm.Result, error) { return d.report(ctx, part) }) // see SendSizes
	}
}

// due forgets the copies that are gone, and returns the sizes that the state should learn. idle means
// that no copy is left.
func (s *sizes) due(v *fsm.View, node placement.NodeID) (items []placement.ReportItem, idle bool) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for id, item := range s.told {
		switch h := holderWithoutContent(v, id, node); {
		case h == nil || h.Epoch != item.Epoch:
			delete(s.told, id)
		case h.Phase == placement.Ready && isNewSize(v, h, item.SizeBytes):
			items = append(items, item)
		}
	}
	slices.SortFunc(items, func(a, b placement.ReportItem) int { return cmp.Compare(a.Chain, b.Chain) })
	return items, len(s.told) == 0
}

// damp returns a runner's report with the sizes that ReportSize was told, and without the items that
// would only change the size of a copy a little. needless means that the rest need not be sent.
func (s *sizes) damp(v *fsm.View, r placement.Report) (rest placement.Report, needless bool) {
	s.noSpace.Store(r.NoSpace)
	n := v.Node(r.Node)
	if n == nil || n.Incarnation != r.Incarnation || v.Lineage != r.Lineage {
		return r, false // the leader decides whether it is outdated
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	rest = r
	rest.Items = make([]placement.ReportItem, 0, len(r.Items))
	for _, item := range r.Items {
		if item.Phase == placement.ReportReady && item.SHA256 == "" {
			if told, ok := s.told[item.Chain]; ok && told.Epoch == item.Epoch {
				item.SizeBytes = told.SizeBytes
			}
			h := holderWithoutContent(v, item.Chain, r.Node)
			if !r.Inventory && h != nil && h.Epoch == item.Epoch && h.Phase == placement.Ready && !isNewSize(v, h, item.SizeBytes) {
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

// isNewSize reports whether the size of a ready copy is worth a log entry.
func isNewSize(v *fsm.View, h *placement.Holder, bytes int64) bool {
	change := max(bytes-h.SizeBytes, h.SizeBytes-bytes)
	return v.FeatureLevel >= placement.GoalsLevel && bytes > 0 && change > h.SizeBytes/sizeStep
}
