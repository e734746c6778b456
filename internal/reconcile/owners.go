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
	// ownersTimeLimit is how long a round may keep assigning owners before it runs the scheduler.
	ownersTimeLimit = time.Second
	// ownerEntryBytes limits the total size of the chain ids in one entry about owners.
	ownerEntryBytes = fsm.BatchBytesMax / 2
	handOverBytes   = 128
)

// ownerState is what the owners stage remembers between its runs.
type ownerState struct {
	balancedAt     placement.Time // when owners were last checked for balance
	repeatingSince placement.Time // when this round first reached the scheduler's stage; Never = not yet
	hasMoreWork    bool           // an entry of this round has left work for the owners or primaries stage
}

// shouldRepeatOwners reports whether the round goes back to the owners stage before it runs the scheduler. A pass
// may take long, and chains without an owner must not wait for it.
func (l *Leader) shouldRepeatOwners() bool {
	o := &l.ownerState
	o.repeatingSince = cmp.Or(o.repeatingSince, l.now())
	again := o.hasMoreWork && l.now().Sub(o.repeatingSince) < ownersTimeLimit
	o.hasMoreWork = false
	if !again {
		o.repeatingSince = placement.Never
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
	balance := current && now.Sub(l.ownerState.balancedAt) >= view.Config.TickInterval
	plan := scheduler.Owners(scheduler.OwnerInput{
		View: scored, Now: now, Balance: balance,
		Renewed:  l.freshLeaseCheck(view, now),
		Down:     l.isServiceDown,
		Stopping: l.Leases.Stopping(),
		Lag:      l.lag(&l.primaries, view, now),

		Unreplicated: l.Unreplicated(view),
	})
	ops, more := OwnerOps(fsm.NodeActor(l.cfg.Node), plan)
	switch {
	case !balance:
	case len(plan.Grants) > 0:
		more = true // balance the owners once the vacant chains have been granted
	default:
		l.ownerState.balancedAt = now
	}
	p := l.fencedProposal(view, ops)
	if p != nil {
		p.moreOwners = more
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

// endLeases proposes to expire the leases that have run out, which frees their chains. Those processes cannot
// renew while the entry is pending.
//
// After the lease length was shortened, the entry also records when all longer leases have ended. That is true
// only for the configuration of view, so the entry is fenced: the length may since have been raised and lowered
// again.
func (l *Leader) endLeases(view *fsm.View) *Proposal {
	expiries := l.Leases.Expire(fsm.BatchOpsMax - 1)
	var ops []fsm.Op
	if l.Leases.Settled(view) {
		ops = append(ops, l.op("longer leases have ended", &fsm.SettleLeases{TTL: view.LeaseTTL()}))
	}
	for _, e := range expiries {
		ops = append(ops, l.op("lease expired", &fsm.ExpireLease{Incarnation: e.Incarnation}))
	}
	p := l.fencedProposal(view, ops)
	if p != nil {
		p.Expiries = expiries
		p.moreOwners = len(expiries) > 0
	}
	return p
}

// Supersede blocks the lease renewals of a node's current process. Call it before proposing the entry that
// registers a newer process, because the old lease's expiry is counted from the time of that entry. Afterwards
// call decided, with true if the entry's outcome is known.
func (l *Leader) Supersede(node placement.NodeID) (decided func(known bool)) {
	n := l.cfg.View().Node(node)
	if n == nil {
		return func(bool) {}
	}
	return l.Leases.Supersede(n.Incarnation)
}

// freshLeaseCheck returns a function that reports whether a node has renewed its lease recently enough to become
// the owner of a chain.
func (l *Leader) freshLeaseCheck(view *fsm.View, now placement.Time) func(*placement.Node) bool {
	ttl := view.LeaseTTL()
	return func(n *placement.Node) bool { return l.Leases.MayGrant(n, now, ttl) }
}

func (l *Leader) isServiceDown(n *placement.Node) bool { return l.Leases.Last(n).Down }

// OwnerOps returns the operations for as much of a plan as fits into one entry, grants first. more reports whether
// further vacant chains could get an owner.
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
