package reconcile

import (
	"cmp"
	"slices"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

const (
	// ownersTime limits how long chains without an owner keep the leader from other work.
	ownersTime = time.Second
	// ownerEntryBytes limits the chain ids in one entry about owners.
	ownerEntryBytes = fsm.BatchBytesMax / 2
	handOverBytes   = 128
)

// owning tracks the plans for owners.
type owning struct {
	balanced placement.Time // when owners were last checked for balance
	since    placement.Time // when this pass first returned to the owners; Never = it has not
	more     bool           // an entry of this pass has left work for owners or primaries
}

// ownersFirst reports whether the pass returns to the owners before it runs the scheduler. A plan may take long,
// and chains without an owner must not wait for it.
func (l *Leader) ownersFirst() bool {
	o := &l.owning
	o.since = cmp.Or(o.since, l.now())
	again := o.more && l.now().Sub(o.since) < ownersTime
	o.more = false
	if !again {
		o.since = placement.Never
	}
	return again
}

// manageOwners ends leases or, if none has ended, gives vacant chains an owner and asks for hand-overs.
func (l *Leader) manageOwners(view *fsm.View, now placement.Time) *Proposal {
	if view.FeatureLevel < feature.Owners {
		return nil
	}
	if p := l.endLeases(view); p != nil {
		return p
	}
	if !view.NodesOwn() {
		return nil
	}
	scored, current := l.withOwnerScores(view, now)
	balance := current && now.Sub(l.owning.balanced) >= view.Config.TickInterval
	plan := scheduler.Owners(scheduler.OwnerInput{
		View: scored, Now: now, Balance: balance,
		Renewed:  l.renewed(view, now),
		Down:     l.serviceDown,
		Stopping: l.Leases.Stopping(),
		Lag:      l.lag(&l.primaries, view, now),

		Unreplicated: l.Unreplicated(view),
	})
	ops, more := OwnerOps(fsm.NodeActor(l.cfg.Node), plan)
	switch {
	case !balance:
	case len(plan.Grants) > 0:
		more = true // balance comes after grants
	default:
		l.owning.balanced = now
	}
	p := l.fenced(view, ops)
	if p != nil {
		p.more = more
	}
	return p
}

// withOwnerScores returns the view with the scores that choose owners, and whether these are current.
func (l *Leader) withOwnerScores(view *fsm.View, now placement.Time) (_ *placement.View, current bool) {
	in := scheduler.Input{View: &view.View, Now: now, Config: view.Config, Scorer: l.cfg.Registry.Current()}
	if l.cfg.OwnerScores != nil {
		return l.cfg.OwnerScores(in)
	}
	return scheduler.WithOwnerScores(in), true
}

// endLeases frees what processes without a valid lease own. From then on, they are not renewed. It also records
// that only leases of the present length are left, which holds only in the view's configuration: the length may
// have changed there and back since.
func (l *Leader) endLeases(view *fsm.View) *Proposal {
	expiries := l.Leases.Expire(fsm.BatchOpsMax - 1)
	var ops []fsm.Op
	if l.Leases.Settled(view) {
		ops = append(ops, l.op("longer leases have ended", &fsm.SettleLeases{TTL: view.LeaseTTL()}))
	}
	for _, e := range expiries {
		ops = append(ops, l.op("lease expired", &fsm.ExpireLease{Incarnation: e.Incarnation}))
	}
	p := l.fenced(view, ops)
	if p != nil {
		p.Expiries = expiries
		p.more = len(expiries) > 0
	}
	return p
}

// Supersede stops the renewals of a node's process before a newer one is announced, because its lease then counts
// from the time of that entry. The caller tells decided whether the outcome of the entry is known.
func (l *Leader) Supersede(node placement.NodeID) (decided func(known bool)) {
	n := l.cfg.View().Node(node)
	if n == nil {
		return func(bool) {}
	}
	return l.Leases.Supersede(n.Incarnation)
}

// renewed returns the test of whether a node's lease is new enough for a grant.
func (l *Leader) renewed(view *fsm.View, now placement.Time) func(*placement.Node) bool {
	ttl := view.LeaseTTL()
	return func(n *placement.Node) bool { return l.Leases.MayGrant(n, now, ttl) }
}

func (l *Leader) serviceDown(n *placement.Node) bool { return l.Leases.Last(n).Down }

// OwnerOps returns the first part of a plan that fits one entry, grants first. It reports whether chains are left
// that can have an owner.
func OwnerOps(actor string, plan scheduler.OwnerPlan) (ops []fsm.Op, more bool) {
	bytes := 0
	for _, g := range plan.Grants {
		for part := range slices.Chunk(g.Chains, fsm.ItemsMax) {
			fit := 0
			for _, id := range part {
				bytes += len(id) + 2
				if bytes > ownerEntryBytes {
					break
				}
				fit++
			}
			if fit > 0 {
				grant := &fsm.GrantOwners{Node: g.Node.ID, Incarnation: g.Node.Incarnation, Chains: part[:fit]}
				ops = append(ops, Op(actor, "it owns least of the nodes with a live copy", grant))
			}
			if fit < len(part) || len(ops) == fsm.BatchOpsMax {
				return ops, true
			}
		}
	}
	for _, h := range plan.HandOvers {
		bytes += handOverBytes
		if bytes > ownerEntryBytes || len(ops) == fsm.BatchOpsMax {
			break
		}
		ops = append(ops, Op(actor, string(h.Cause), &fsm.HandOver{Chain: h.Chain, To: h.To, Cause: h.Cause}))
	}
	return ops, plan.More
}
