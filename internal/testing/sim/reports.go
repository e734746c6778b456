package sim

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// delivery is a report on its way to the log. It arrives even if its sender crashes.
type delivery struct {
	at   placement.Time
	from *node
	op   fsm.Op
}

// turn is lower for the first part of an inventory than for other reports. The last part cannot overtake it,
// because a node sends that only when the first is committed.
func (l delivery) turn() int {
	if r, ok := l.op.Body.(*fsm.Report); ok && r.Until != "" {
		return 0
	}
	return 1
}

// listing returns all copies on the disk.
func (n *node) listing() []placement.ReportItem {
	var items []placement.ReportItem
	for _, c := range n.disk {
		items = append(items, c.Item())
	}
	return items
}

// untasked returns the copies that have no task, and are not kept as versions.
func (n *node) untasked(d placement.Tasks) []holder.Copy {
	return slices.DeleteFunc(slices.Clone(n.disk), func(c holder.Copy) bool {
		kept := !c.Foreign && slices.Contains(d.Keep, placement.Kept{Chain: c.Chain, Epoch: c.Epoch, SHA256: c.SHA256})
		return kept || hasTask(d.List, c.Chain)
	})
}

func hasTask(list []placement.Task, id placement.ChainID) bool {
	return slices.ContainsFunc(list, func(t placement.Task) bool { return t.Chain == id })
}

// hasOrphan reports whether a copy makes the node send its regular listing, as in [holder.Loop]. Otherwise
// the state gets only the inventories that it asks for.
func (n *node) hasOrphan(d placement.Tasks) bool {
	forgotten := func(c holder.Copy) bool {
		isEmpty := func(t placement.Task) bool {
			return t.Chain == c.Chain && t.Phase == placement.Ready && t.Content == nil && t.Epoch > c.Epoch
		}
		named := slices.Contains(d.Keep, placement.Kept{Chain: c.Chain, Epoch: c.Epoch, SHA256: c.SHA256})
		return c.SHA256 != "" && !c.Foreign && !named && slices.ContainsFunc(d.List, isEmpty)
	}
	return slices.ContainsFunc(n.disk, forgotten) || slices.ContainsFunc(n.untasked(d), func(c holder.Copy) bool {
		return !d.EmptyReady || c.Foreign || c.SHA256 != "" && !c.Staged
	})
}

// noteEndedTasks makes the node send its next regular listing if a chain has lost its task but not its copy.
func (n *node) noteEndedTasks(d placement.Tasks) {
	for _, c := range n.untasked(d) {
		n.left = n.left || hasTask(n.tasked, c.Chain)
	}
	n.tasked = d.List
}

// send puts a report on its way to the log. It may be lost, late or repeated, and an
// inventory may be sent in parts.
func (n *node) send(d placement.Tasks, inventory bool, items []placement.ReportItem) {
	w := n.w
	body := placement.Report{Node: n.id, Lineage: d.Lineage, Incarnation: d.Incarnation, Inventory: inventory, Revision: d.Revision}
	for _, x := range items {
		x.Foreign = x.Foreign && n.view.FeatureLevel >= feature.Adoption
		x.Staged = x.Staged && n.view.FeatureLevel >= feature.Adoption
		if n.view.FeatureLevel < fsm.VersionsLevel {
			x.Version = 0
		}
		body.Items = append(body.Items, x)
	}
	at, again := w.now, placement.Never
	switch {
	case w.chance("report lost", 10):
		if inventory {
			n.inventoried = run{}
		}
		return
	case w.chance("report late", 10):
		at = at.Add(time.Duration(1+w.rng.IntN(60)) * time.Second)
	case w.chance("report repeated", 10):
		again = at.Add(time.Duration(1+w.rng.IntN(90)) * time.Second)
	}
	for _, part := range n.parts(body) {
		l := delivery{at, n, fsm.Op{Actor: string(n.id), Reason: "report", Body: (*fsm.Report)(part)}}
		w.deliveries = append(w.deliveries, l)
		if l.at = again; again != placement.Never {
			w.deliveries = append(w.deliveries, l)
		}
	}
}

// parts cuts an inventory in two, by chance, between two chains.
func (n *node) parts(body placement.Report) []*placement.Report {
	if !body.Inventory || len(body.Items) < 2 || !n.w.chance("inventory in parts", 3) {
		return []*placement.Report{&body}
	}
	slices.SortStableFunc(body.Items, func(a, b placement.ReportItem) int { return cmp.Compare(a.Chain, b.Chain) })
	first, last := body, body
	first.Until = body.Items[n.w.rng.IntN(len(body.Items))].Chain
	last.After = first.Until
	i := slices.IndexFunc(body.Items, func(x placement.ReportItem) bool { return x.Chain > first.Until })
	if i < 0 {
		i = len(body.Items)
	}
	first.Items, last.Items = body.Items[:i], body.Items[i:]
	return []*placement.Report{&first, &last}
}

// deliver commits the reports that are due, in the order in which they were sent or, now
// and then, in another. A report waits while its sender is cut off.
func (w *World) deliver() error {
	if len(w.deliveries) == 0 {
		return nil
	}
	var rest, due []delivery
	for _, l := range w.deliveries {
		if l.at > w.now || l.from.cut || l.from.holds {
			rest = append(rest, l)
			continue
		}
		due = append(due, l)
	}
	w.deliveries = rest
	if len(due) > 1 && w.chance("reports reordered", 4) {
		w.rng.Shuffle(len(due), func(i, j int) { due[i], due[j] = due[j], due[i] })
		slices.SortStableFunc(due, func(a, b delivery) int { return cmp.Compare(a.turn(), b.turn()) })
	}
	for _, l := range due {
		if err := w.apply(l.op); err != nil {
			return err
		}
	}
	return nil
}
