package simulator

import (
	"maps"
	"slices"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/reconcile"
	"github.com/holdfast-cluster/holdfast/internal/simcluster"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// followOwner lets an owner that is asked for its chain give it back with the next pass. o may be
// nil.
func (w *world) followOwner(o *placement.Owner) {
	if !o.Vacant() && o.Yielding != "" {
		w.yielding = append(w.yielding, o.Chain)
		w.planBy(w.Clock)
	}
}

// manageOwners commits what the owners give back, and then the leader's plan for owners.
func (w *world) manageOwners() error {
	if w.Machine.View().Owners == nil {
		return nil
	}
	if err := w.commitOwners(w.releases()); err != nil {
		return err
	}
	runs := func(n *placement.Node) bool { return w.runs(n.ID, n.Incarnation) && n.State == placement.NodeAlive }
	if err := w.commitOwners(simcluster.PrimaryOps(&w.Machine.View().View, runs)); err != nil {
		return err
	}
	return w.commitOwners(simcluster.OwnerOps(w.planOwners(true)))
}

// releases returns the operations with which running owners give back what they were asked for.
func (w *world) releases() []fsm.Op {
	var items []fsm.Release
	slices.Sort(w.yielding)
	for _, id := range slices.Compact(w.yielding) {
		if o := w.Machine.View().Owner(id); !o.Vacant() && o.Yielding != "" && w.runs(o.Node, o.Incarnation) {
			items = append(items, fsm.Release{Chain: id, Token: o.Token})
		}
	}
	w.yielding = nil
	var ops []fsm.Op
	for part := range slices.Chunk(items, fsm.ItemsMax) {
		ops = append(ops, fsm.Op{Actor: "service", Reason: "yielded", Body: &fsm.ReleaseOwners{Items: part}})
	}
	return ops
}

// runs reports whether that process of a node is running, and so renews its lease.
func (w *world) runs(id placement.NodeID, process placement.Incarnation) bool {
	n := w.byID[id]
	return n != nil && n.up && n.incarnation == process
}

func (w *world) planOwners(balance bool) scheduler.OwnerPlan {
	return scheduler.Owners(scheduler.OwnerInput{
		View: &w.Machine.View().View, Now: w.Clock, Balance: balance,
		Renewed: func(n *placement.Node) bool { return w.runs(n.ID, n.Incarnation) },
	})
}

// commitOwners commits changes of owners. The leader plans again at once, and when balance may
// change the new owners.
func (w *world) commitOwners(ops []fsm.Op) error {
	if len(ops) == 0 {
		return nil
	}
	w.planBy(w.Clock)
	w.planAt(w.Clock.Add(w.Machine.View().Config.OwnerCooldown))
	_, err := w.Do(ops...)
	return err
}

// expireLater frees what a process that has ended owns, when its lease is over.
func (w *world) expireLater(process placement.Incarnation) {
	v := w.Machine.View()
	if v.Leases == nil {
		return
	}
	if _, owns := v.Leases.Get(process); owns {
		w.queue.add(w.Clock.Add(v.LeaseTTL()), func() error {
			return w.commitOwners([]fsm.Op{{Actor: "leader", Reason: "lease expired", Body: &fsm.ExpireLease{Incarnation: process}}})
		})
	}
}

// grantAll gives the chains their first owners: the given ones, or those that the leader chooses.
func (w *world) grantAll(given map[placement.NodeID][]placement.ChainID) error {
	var ops []fsm.Op
	for _, id := range slices.Sorted(maps.Keys(given)) {
		for part := range slices.Chunk(given[id], fsm.ItemsMax) {
			grant := &fsm.GrantOwners{Node: id, Incarnation: w.byID[id].incarnation, Chains: part}
			ops = append(ops, reconcile.Op("scenario", "grant", grant))
		}
	}
	for {
		if err := w.commitOwners(ops); err != nil {
			return err
		}
		plan := w.planOwners(false)
		if len(plan.Grants) == 0 {
			return nil
		}
		ops = simcluster.OwnerOps(plan)
	}
}
