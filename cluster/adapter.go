package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/copies"
	"github.com/holdfast-cluster/holdfast/cluster/internal/standings"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// reportTimeout limits how long the driver waits for one batch of its report about local copies to be
// committed. That includes the time to find a leader.
const reportTimeout = 10 * time.Second

// specsCallTimeout limits the call that asks another node for the chain specs in its data directory.
const specsCallTimeout = 2 * time.Second

// newDriver creates the driver, which manages this node's copies of databases through the adapter. It
// returns nil if the node has no adapter.
func newDriver(cfg Config, node driverHost, record *ownerRecord) *driver.Driver {
	if cfg.Adapter == nil {
		return nil
	}
	return driver.New(driver.Config{
		ID: cfg.Node, Node: node, Peers: node, Adapter: cfg.Adapter, Down: cfg.OwnDown,
		Ended: record.endedPredecessor, Awake: cfg.Awake, Logger: cfg.Logger.Named("adapter"),
	})
}

// RecordedSpecs asks a node for the chain specs that it has saved in its data directory, one for each copy
// that its adapter manages.
func (n *Node) RecordedSpecs(ctx context.Context, id placement.NodeID) ([]*driver.Record, error) {
	node := n.View().Node(id)
	switch {
	case id == n.cfg.Node:
		return n.disks.answerSpecs(ctx, transport.Identity{}, struct{}{})
	case node == nil || node.State == placement.NodeDead:
		return nil, errors.New("it is down")
	}
	ctx, cancel := context.WithTimeout(ctx, specsCallTimeout)
	defer cancel()
	to := n.consensus.Target(node.Instance)
	records, err := rpc.CallTarget[[]*driver.Record](ctx, n.port, to, rpc.MethodSpecs, struct{}{})
	if e, ok := errors.AsType[*transport.RPCError](err); ok && e.Code == transport.RPCCodeInvalid {
		return nil, nil // an older build does not know the method, and has recorded nothing
	}
	return records, err
}

func (d *diskChecker) answerSpecs(context.Context, transport.Identity, struct{}) (records []*driver.Record, _ error) {
	dir := d.dir.Load()
	if dir == nil {
		return nil, ErrStopped
	}
	all, err := driver.ReadRecords(dir)
	for _, r := range all {
		if r != nil {
			records = append(records, r)
		}
	}
	return records, err
}

// driverHost gives the driver access to this node ([driver.Node]) and to other nodes ([driver.Peers]).
// Calls to other nodes work without a leader.
type driverHost struct {
	core
	ownershipTimer
	caller         *transport.Caller
	disks          *diskChecker
	copies         *copies.Service
	replicaReports *standings.Sender
	volume         *adapterVolume
}

func (d driverHost) State() (*fsm.View, placement.Incarnation) {
	return d.consensus.View(), d.member.Incarnation()
}

func (d driverHost) Tell(chain placement.ChainID, s *placement.Standing) {
	d.replicaReports.Tell(chain, s)
	d.volume.recordStatus(chain, s)
	if s != nil && s.Vitals.SizeBytes != nil {
		d.copies.ReportSize(chain, int64(*s.Vitals.SizeBytes))
	}
}

func (d driverHost) Report(ctx context.Context, r placement.Report) (fsm.Result, error) {
	return d.copies.Relay(ctx, r, reportTimeout)
}

func (d driverHost) CheckDisk(ctx context.Context) error { return d.disks.checkWrite(ctx) }

func (d driverHost) Renew(ctx context.Context, id placement.NodeID, r driver.RenewRequest) (driver.RenewAnswer, error) {
	node := d.consensus.View().Node(id)
	if node == nil {
		return driver.RenewAnswer{}, fmt.Errorf("node %s is not a member", id)
	}
	to := d.consensus.Target(node.Instance)
	return rpc.CallTargetOften[driver.RenewAnswer](ctx, d.caller, to, driver.RenewMethod, r)
}

// answerRenewals returns the handler that renews the leases of another node's primaries. The driver is nil
// on a node without an adapter.
func answerRenewals(d *driver.Driver) rpc.Handler {
	return rpc.Handle(func(
		ctx context.Context, peer transport.Identity, r driver.RenewRequest,
	) (driver.RenewAnswer, error) {
		if d == nil {
			return driver.RenewAnswer{}, errors.New("this node has no adapter")
		}
		return d.Renew(ctx, placement.NodeID(peer.Node), r)
	})
}
