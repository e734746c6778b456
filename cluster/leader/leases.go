package leader

import (
	"context"
	"errors"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Lease is a renewed lease. It counts once the process has acted on the state at Index.
type Lease struct {
	Lineage string
	Index   uint64
	TTL     time.Duration
}

// newLeases returns the leases of a term that begins.
func (t *leadership) newLeases() *lessor.Leases {
	return lessor.New(lessor.Config{
		View:  t.Consensus.View,
		Clock: func() (now, steady placement.Time) { return t.clock.read(), t.clock.steadySince() },
		Unreachable: func(n *placement.Node) bool {
			_, clamps := t.clock.readClamps()
			return t.health.of(n.ID, n.Incarnation, clamps).failures > 0
		},
	})
}

// Renew renews the lease of a process. It records the time first, and answers once a
// majority of the voters has confirmed, after a write to their disks, that this node leads.
func (l *Loop) Renew(ctx context.Context, asked lessor.Renewal) (Lease, error) {
	t := l.current.Load()
	if t == nil {
		return Lease{}, errors.New("this node does not lead")
	}
	arrived := t.clock.read()
	ttl, err := t.leases.Record(asked)
	if err != nil {
		return Lease{}, err
	}
	view, err := t.term.ConfirmOnDisk(ctx)
	if err != nil {
		return Lease{}, err
	}
	t.leases.Confirm(asked.Incarnation, arrived)
	l.cfg.Metrics.LeasesRenewed.Add(1)
	if asked.Stopping || view.OwnedOn("").Len() > 0 { // it hands over, or is a new candidate for vacant chains
		select {
		case t.observationsChanged <- struct{}{}:
		default:
		}
	}
	return Lease{Lineage: view.Lineage, Index: view.Index, TTL: ttl}, nil
}

// LastRenewal returns what a node said when it last renewed its lease. Only the leader knows it.
func (l *Loop) LastRenewal(n *placement.Node) lessor.Renewal {
	if t := l.current.Load(); t != nil {
		return t.leases.Last(n)
	}
	return lessor.Renewal{}
}

func (t *leadership) serviceDown(n *placement.Node) bool { return t.leases.Last(n).Down }

// Supersede stops renewals of a node's earlier process before a newer one is announced. The
// returned function must be called with whether the outcome is known.
func (l *Loop) Supersede(node placement.NodeID) (decided func(bool)) {
	t := l.current.Load()
	if t == nil {
		return func(bool) {}
	}
	n := t.Consensus.View().Node(node)
	if n == nil {
		return func(bool) {}
	}
	return t.leases.Supersede(n.Incarnation)
}

// expiries returns the operations that free what processes without a valid lease own. From
// then on, these processes are not renewed.
func (t *leadership) expiries() []fsm.Op {
	var ops []fsm.Op
	for _, e := range t.leases.Expire(fsm.BatchOpsMax - 1) { // one is left for settled
		t.Logger.Info("lease expired", "member", e.Lease.Node, "incarnation", e.Incarnation, "chains", e.Lease.Chains)
		ops = append(ops, t.operation("lease expired", &fsm.ExpireLease{Incarnation: e.Incarnation}))
	}
	return ops
}

// settled returns the operation that records that only leases of the present length are left. It
// is valid only in the view's configuration: the length may have changed there and back since.
func (t *leadership) settled(view *fsm.View) []fsm.Op {
	if !t.leases.Settled(view) {
		return nil
	}
	return []fsm.Op{t.operation("longer leases have ended", &fsm.SettleLeases{TTL: view.LeaseTTL()})}
}

// ownerEntryBytes limits the chain ids in one entry about owners.
const ownerEntryBytes = fsm.BatchBytesMax / 2

// ownersTime limits how long chains without an owner keep the leader from other work.
const ownersTime = time.Second

// ownersFirst gives all chains an owner that can have one. A plan may take long, and these chains
// must not wait for it. It returns the state afterwards, and whether it has proposed anything.
func (t *leadership) ownersFirst(ctx context.Context, view *fsm.View, now placement.Time) (after *fsm.View, busy bool) {
	for began := time.Now(); time.Since(began) < ownersTime; {
		proposed, more := t.manageOwners(ctx, view, now)
		if proposed {
			busy, view, now = true, t.Consensus.View(), t.clock.read()
		}
		proposed, morePrimaries := t.managePrimaries(ctx, view, now)
		if proposed {
			busy, view, now = true, t.Consensus.View(), t.clock.read()
		}
		if !more && !morePrimaries {
			break
		}
	}
	return view, busy
}

// manageOwners expires leases, and gives vacant chains an owner. It reports whether it has
// proposed anything, and whether it has more to do in the state after that.
func (t *leadership) manageOwners(ctx context.Context, view *fsm.View, now placement.Time) (busy, more bool) {
	if view.FeatureLevel < 4 {
		return false, false
	}
	t.ownerTimes.observe(view, t.Metrics)
	expiries := t.expiries()
	ops := append(t.settled(view), expiries...)
	if view.NodesOwn() && len(ops) == 0 { // the next pass uses the changed state
		ttl, balance := view.LeaseTTL(), now.Sub(t.ownersBalanced) >= view.Config.TickInterval
		plan := scheduler.Owners(scheduler.OwnerInput{
			View: &view.View, Now: now, Balance: balance,
			Renewed:  func(n *placement.Node) bool { return t.leases.MayGrant(n, now, ttl) },
			Down:     t.serviceDown,
			Stopping: t.leases.Stopping(),
			Lag:      t.lag(view, now),
		})
		ops, more = t.ownerOps(plan)
		switch {
		case !balance:
		case len(plan.Grants) > 0:
			more = true // balance comes after grants
		default:
			t.ownersBalanced = now
		}
	}
	if len(ops) == 0 {
		return false, false
	}
	if t.propose(ctx, t.term.Fence(view), ops) == nil {
		return true, false
	}
	t.Metrics.LeasesExpired.Add(float64(len(expiries)))
	return true, more || len(expiries) > 0
}

// ownerOps returns the first part of a plan that fits one entry. The next pass plans the rest. It
// reports whether chains are left that can have an owner.
func (t *leadership) ownerOps(plan scheduler.OwnerPlan) (ops []fsm.Op, more bool) {
	bytes := 0
	for _, g := range plan.Grants {
		for part := range slices.Chunk(g.Chains, fsm.ItemsMax) {
			fit := 0
			for _, id := range part {
				if bytes += len(id) + 2; bytes > ownerEntryBytes {
					break
				}
				fit++
			}
			if fit > 0 {
				ops = append(ops, t.operation("it owns least of the nodes with a live copy", &fsm.GrantOwners{Node: g.Node.ID, Incarnation: g.Node.Incarnation, Chains: part[:fit]}))
			}
			if fit < len(part) || len(ops) == fsm.BatchOpsMax {
				return ops, true
			}
		}
	}
	for _, h := range plan.HandOvers {
		if bytes += 128; bytes > ownerEntryBytes || len(ops) == fsm.BatchOpsMax {
			break
		}
		ops = append(ops, t.operation(string(h.Cause), &fsm.HandOver{Chain: h.Chain, To: h.To, Cause: h.Cause}))
	}
	return ops, plan.More
}
