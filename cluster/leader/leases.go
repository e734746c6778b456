package leader

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Lease is a renewed lease. It counts once the process has acted on the state at Index.
type Lease struct {
	Lineage string
	Index   uint64
	TTL     time.Duration
}

// Renew renews the lease of a process. It records the time first, and answers once a
// majority of the voters has confirmed, after a write to their disks, that this node leads.
func (l *Loop) Renew(ctx context.Context, asked lessor.Renewal) (Lease, error) {
	t := l.current.Load()
	if t == nil {
		return Lease{}, errors.New("this node does not lead")
	}
	arrived := t.clock.read()
	ttl, err := t.leader.Leases.Record(asked)
	if err != nil {
		return Lease{}, err
	}
	view, err := t.term.ConfirmOnDisk(ctx)
	if err != nil {
		return Lease{}, err
	}
	t.leader.Leases.Confirm(asked.Incarnation, arrived)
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
		return t.leader.Leases.Last(n)
	}
	return lessor.Renewal{}
}

// Supersede stops renewals of a node's earlier process before a newer one is announced. The
// returned function must be called with whether the outcome is known.
func (l *Loop) Supersede(node placement.NodeID) (decided func(bool)) {
	t := l.current.Load()
	if t == nil {
		return func(bool) {}
	}
	return t.leader.Supersede(node)
}
