package copies

import (
	"context"
	"maps"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// taskUpdateMinGap is the minimum time between two updates of a node's tasks, so that a busy log does not make
// every node walk its copies for each entry.
const taskUpdateMinGap = 20 * time.Millisecond

// taskInputs records the inputs from which the node's tasks were last computed.
type taskInputs struct {
	view        *fsm.View
	incarnation placement.Incarnation
	registered  bool // whether the state included this process
}

// Tasks implements holder.State. It waits until this node's tasks change, or this process learns its
// incarnation. The first call returns all tasks; later calls return only the changed ones where possible. Tasks
// must not be called concurrently.
func (d *Service) Tasks(ctx context.Context, after uint64) (placement.Tasks, error) {
	for {
		registered := d.member.Enrolled() // must come before reading the incarnation
		view, own := d.consensus.View(), d.member.Incarnation()
		if view.Index > 0 && view.Index >= after {
			if tasks, ok := d.changedTasks(view, own, after == 0); ok {
				return tasks, nil
			}
		}
		select {
		case <-ctx.Done():
			return placement.Tasks{}, ctx.Err()
		case <-registered:
		case <-view.Next():
			if !wait.Sleep(ctx, taskUpdateMinGap) {
				return placement.Tasks{}, ctx.Err()
			}
		}
	}
}

// changedTasks returns this node's tasks if they have changed since the last call. The
// list is empty until the local view includes this process.
func (d *Service) changedTasks(view *fsm.View, own placement.Incarnation, first bool) (placement.Tasks, bool) {
	node := view.Node(d.node)
	last, now := d.lastTaskInputs, taskInputs{view, own, own != 0 && node != nil && node.Incarnation == own}
	d.lastTaskInputs = now
	all := first || last.view == nil || own != last.incarnation || now.registered != last.registered ||
		view.Lineage != last.view.Lineage
	if !now.registered {
		return placement.Tasks{Index: view.Index, Revision: view.Revision, Lineage: view.Lineage}, all
	}
	if !all && view.Awaited(d.node) == last.view.Awaited(d.node) {
		chains, self, known := changedChains(d.node, last.view, view)
		if known && !self && len(chains) == 0 {
			return placement.Tasks{}, false
		}
		if known {
			return view.TasksFor(d.node, chains), true
		}
	}
	return view.Tasks(d.node), true
}

// changedChains returns the node's chains whose tasks may differ between two views. The second result reports
// another change that affects the node. The third is false if the changes cannot be narrowed down, and all
// tasks must be recomputed.
func changedChains(node placement.NodeID, old, now *fsm.View) (chains []placement.ChainID, self, known bool) {
	if now.Revision == old.Revision {
		return nil, false, true
	}
	found, sources := map[placement.ChainID]bool{}, map[placement.NodeID]bool{}
	all := false
	known = now.ChangedSince(old.Revision, func(c fsm.Change) bool {
		switch c.Kind {
		case fsm.ChangeChain, fsm.ChangeVersions:
			switch id := placement.ChainID(c.ID); {
			case found[id] || c.Pool != "": // a chain of a pool has no copies
			case now.Holds(node, id) || old.Holds(node, id) || now.Keeps(node, id) || old.Keeps(node, id):
				found[id] = true
			default: // a copy on disk that the chain does not list may no longer be needed
				self = self || now.HasUnlisted(node, id)
			}
		case fsm.ChangeNode:
			id := placement.NodeID(c.ID)
			self = self || id == node
			if !sources[id] && !sameSource(old.Node(id), now.Node(id)) {
				sources[id], self = true, true // the other node's state also affects copies that no chain lists
				all = !addSharedChains(found, now, node, id)
			}
		case fsm.ChangeConfig:
			all = true // settings, such as the grace period before a drop, affect all tasks
		default: // decisions and moves also change their chain
		}
		return !all
	})
	if !known || all {
		return nil, self, false
	}
	return slices.Sorted(maps.Keys(found)), self, true
}

// addSharedChains adds the chains that both nodes hold to the given set. It gives up and returns false once the
// set has more than a quarter of the first node's chains, because listing all of that node's tasks is then
// cheaper.
func addSharedChains(found map[placement.ChainID]bool, view *fsm.View, node, other placement.NodeID) bool {
	own, ok := view.Held.Get(node)
	theirs, theyHold := view.Held.Get(other)
	if !ok || !theyHold {
		return true
	}
	few, many := own, theirs
	if few.Len() > many.Len() {
		few, many = many, few
	}
	few.Ascend("", func(id placement.ChainID, _ struct{}) bool {
		if _, both := many.Get(id); both {
			found[id] = true
			ok = len(found) <= own.Len()/4
		}
		return ok
	})
	return ok
}

// sameSource reports whether two versions of a node's record are equivalent as a source of copies: they have the
// same addresses, and both or neither are alive.
func sameSource(a, b *placement.Node) bool {
	return a != nil && b != nil && (a.State == placement.NodeAlive) == (b.State == placement.NodeAlive) && a.Addresses == b.Addresses
}

// Report implements holder.Reports. If a part fails, the holder loop repeats the whole
// report.
func (d *Service) Report(ctx context.Context, r placement.Report) error {
	r.Node = d.node
	r, needless := d.sizes.filterReport(d.consensus.View(), r)
	if needless {
		return nil
	}
	if level := d.consensus.View().FeatureLevel; level < feature.Steady { // older builds reject newer fields
		r.Items = slices.Clone(r.Items)
		for i := range r.Items {
			item := &r.Items[i]
			item.Foreign = item.Foreign && level >= feature.Adoption
			item.Staged = item.Staged && level >= feature.Adoption
			item.Origin = ""
			if level < fsm.VersionsLevel {
				item.Version = 0
			}
		}
	}
	_, err := sendInParts(r, func(part placement.Report) (fsm.Result, error) { return d.sendReportPart(ctx, part) })
	return err
}
