package leader

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Lease is the leader's answer to a renewal. Before relying on the lease, the process must catch up to the
// state at Index, which may have taken chains away from it.
type Lease struct {
	Lineage string
	Index   uint64
	TTL     time.Duration
}

// Renew renews the lease of a process. It records the time of arrival, and answers once a majority of the voters
// has written to disk and confirmed that this node still leads.
func (l *Loop) Renew(ctx context.Context, asked lessor.Renewal) (Lease, error) {
	t := l.currentTerm.Load()
	if t == nil {
		return Lease{}, errors.New("this node does not lead")
	}
	arrived := t.clock.read()
	ttl, err := t.reconciler.Leases.Record(asked)
	if err != nil {
		return Lease{}, err
	}
	view, err := t.term.ConfirmOnDisk(ctx)
	if err != nil {
		return Lease{}, err
	}
	t.reconciler.Leases.Confirm(asked.Incarnation, arrived)
	l.cfg.Metrics.LeasesRenewed.Add(1)
	if asked.Stopping || view.OwnedOn("").Len() > 0 { // wake the loop, to hand chains over or to grant vacant ones
		select {
		case t.observationsChanged <- struct{}{}:
		default:
		}
	}
	return Lease{Lineage: view.Lineage, Index: view.Index, TTL: ttl}, nil
}

// LastRenewal returns what a node said when it last renewed its lease. Only the leader knows it.
func (l *Loop) LastRenewal(n *placement.Node) lessor.Renewal {
	if t := l.currentTerm.Load(); t != nil {
		return t.reconciler.Leases.Last(n)
	}
	return lessor.Renewal{}
}

// Supersede blocks the lease renewals of a node's current process, before a newer process is registered.
// Afterwards the caller must call the returned function, with true if the outcome of that proposal is known.
func (l *Loop) Supersede(node placement.NodeID) (decided func(bool)) {
	t := l.currentTerm.Load()
	if t == nil {
		return func(bool) {}
	}
	return t.reconciler.Supersede(node)
}
