package holder

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/placement"
)

// reportItemsMax bounds the items of a report that is not an inventory. The rest is sent in
// the next one.
const reportItemsMax = 1000

// outbox is the state of sending reports. One is sent at a time, so they arrive in order.
type outbox struct {
	busy          bool // a report is being sent
	inventoryDue  bool
	sizesDue      bool // a regular listing has ended
	reportedShort bool
	next          time.Time // send none before, after failures
	failures      int
	progressAt    time.Time // when progress may be reported again
}

// send reports what is due: a complete inventory first, then changes.
func (r *run) send(wake *wakeup) {
	o := &r.out
	if o.busy || !wake.due(o.next) {
		return
	}
	report := placement.Report{
		Lineage: r.tasks.Lineage, Incarnation: r.tasks.Incarnation,
		Revision: r.listing.last.view.revision, NoSpace: r.short,
	}
	switch {
	case !o.inventoryDue:
		report.Items, report.Revision = r.changedItems(wake)
		if len(report.Items) == 0 && r.short == o.reportedShort {
			r.sendSizes(report)
			return
		}
	case !r.listing.last.view.sameRun(r.view()) || report.Revision < r.tasks.InventoryFrom:
		return // wait for a listing of this lineage and incarnation, and one that is new enough
	default:
		report.Inventory, o.sizesDue = true, false
		for _, c := range r.held() {
			report.Items = append(report.Items, c.Item())
		}
	}
	o.busy = true
	r.spawn(func() {
		err := r.cfg.Reports.Report(r.ctx, report)
		r.post(func() { r.finishReport(report, err, time.Now()) })
	})
}

// sendSizes reports the ready copies without content again, because they may have grown in place. A
// failure is made up for after the next regular listing.
func (r *run) sendSizes(report placement.Report) {
	o := &r.out
	if !o.sizesDue {
		return
	}
	o.sizesDue = false
	for _, c := range r.chains {
		if c.task == nil || c.task.Phase != placement.Ready || c.task.Content != nil {
			continue
		}
		if x := current(*c.task, c.copies); x != nil && x.SizeBytes > 0 && !x.foreign() {
			report.Items = append(report.Items, itemOf(*x, placement.ReportReady))
		}
	}
	if len(report.Items) == 0 {
		return
	}
	slices.SortFunc(report.Items, func(a, b placement.ReportItem) int { return cmp.Compare(a.Chain, b.Chain) })
	o.busy = true
	r.spawn(func() {
		if err := r.cfg.Reports.Report(r.ctx, report); err != nil {
			r.cfg.Logger.Debug("sizes not reported", "error", err)
		}
		r.post(func() { o.busy = false })
	})
}

// changedItems returns the items that have not been acknowledged. The revision is that of
// the view in which the oldest listing that misses a copy began.
func (r *run) changedItems(wake *wakeup) (items []placement.ReportItem, revision placement.Revision) {
	revision = r.tasks.Revision
	r.toReport.Scan(func(e entry) bool {
		c := r.chains[e.id]
		pending := r.unacknowledged(c)
		items = append(items, pending...)
		if slices.ContainsFunc(pending, func(x placement.ReportItem) bool { return x.Phase == placement.ReportLost }) {
			revision = min(revision, c.listed.view.revision)
		}
		return len(items) < reportItemsMax
	})
	items = append(items, r.progress(wake)...)
	slices.SortFunc(items, func(a, b placement.ReportItem) int {
		return cmp.Or(cmp.Compare(a.Chain, b.Chain), cmp.Compare(a.Epoch, b.Epoch), cmp.Compare(a.Phase, b.Phase))
	})
	return items[:min(len(items), reportItemsMax)], revision
}

// unacknowledged returns what is to be reported about a chain and has not been acknowledged
// yet.
func (r *run) unacknowledged(c *chain) []placement.ReportItem {
	var items []placement.ReportItem
	for _, item := range c.plan.Reports {
		gone := item.Phase == placement.ReportLost || item.Phase == placement.ReportDropped
		if !slices.Contains(c.acked, item) && (!gone || r.confirmedAbsent(c)) {
			items = append(items, item)
		}
	}
	if len(items) > 0 && !r.tasks.EmptyReady {
		items = c.withReplacement(items)
	}
	if c.retry != nil && c.retry.failed != nil {
		items = append(items, *c.retry.failed)
	}
	return items
}

// withReplacement completes the items about a chain whose new copy is finished, but does not count yet. That copy
// may replace an unsaved one, and must then wait until the old one is gone (docs/internals/rules.md#s38). The state
// needs no inventory for that if one report tells it about both.
func (c *chain) withReplacement(items []placement.ReportItem) []placement.ReportItem {
	if c.task == nil || c.task.Phase != placement.Pulling {
		return items
	}
	fresh := current(*c.task, c.copies)
	if fresh == nil || fresh.foreign() {
		return items
	}
	for _, x := range c.copies {
		isUnsaved := x.SHA256 == "" && x.named(c.keep)
		if item := itemOf(x, placement.ReportReady); (x == *fresh || isUnsaved) && !slices.Contains(items, item) {
			items = append(items, item)
		}
	}
	return items
}

// forgetAcks makes the loop report again whatever still differs from the state.
func (r *run) forgetAcks() {
	for _, c := range r.chains {
		if c.acked != nil {
			c.acked = nil
			r.markChanged(c)
		}
	}
}

// progress returns one item for each pull that has advanced since its last report, at most
// every tenth of the move deadline (docs/internals/rules.md#s8).
func (r *run) progress(wake *wakeup) []placement.ReportItem {
	var items []placement.ReportItem
	pulling := false
	for id, c := range r.working {
		j := c.job
		if !j.pulling() || j.stopped {
			continue
		}
		pulling = true
		if done := j.doneBytes.Load(); done > j.reportedBytes {
			items = append(items, placement.ReportItem{
				Chain: id, Epoch: j.pull.Epoch, Phase: placement.ReportPulling, SHA256: j.pull.SHA256(),
				BytesDone: done, BytesTotal: j.totalBytes.Load(),
			})
		}
	}
	if !pulling || !wake.due(r.out.progressAt) {
		return nil
	}
	every := r.tasks.MoveDeadline / 10
	if every <= 0 {
		every = r.cfg.InventoryEvery
	}
	r.out.progressAt = wake.now.Add(every)
	wake.at(r.out.progressAt)
	for _, item := range items {
		r.working[item.Chain].job.reportedBytes = item.BytesDone
	}
	return items
}

// finishReport handles the answer to a report. After an error all of its items are sent
// again.
func (r *run) finishReport(report placement.Report, err error, now time.Time) {
	o := &r.out
	o.busy = false
	if err != nil {
		o.failures++
		o.next = now.Add(min(r.backoff(o.failures), clusterRetryMax))
		if r.ctx.Err() == nil {
			r.cfg.Logger.Warn("report not accepted; it will be sent again", "failures", o.failures, "error", err)
		}
		return
	}
	o.failures, o.next, o.reportedShort = 0, time.Time{}, report.NoSpace
	if report.Inventory {
		if report.Lineage == r.tasks.Lineage && report.Incarnation == r.tasks.Incarnation && report.Revision >= r.tasks.InventoryFrom {
			o.inventoryDue = false
		}
		return
	}
	for _, item := range report.Items {
		c := r.chains[item.Chain]
		if c == nil {
			continue
		}
		r.markChanged(c)
		if t := c.retry; t != nil && t.failed != nil && *t.failed == item {
			t.failed = nil
			continue
		}
		switch item.Phase {
		case placement.ReportFailed, placement.ReportPulling:
		case placement.ReportReady, placement.ReportDropped, placement.ReportLost, placement.ReportKept:
			c.acked = append(c.acked, item)
		}
	}
}
