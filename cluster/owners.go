package cluster

import (
	"context"
	"errors"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/internal/nodesession"
	"github.com/holdfast-cluster/holdfast/cluster/leader"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// canOwn reports whether the node has a service that owns chains.
func (c Config) canOwn() bool { return c.Own != nil || c.Adapter != nil }

// newOwnerSession creates the parts that renew leases, and run the node's service for the chains that it owns.
// With an adapter, the driver is that service. Without a service, the session is nil.
func newOwnerSession(
	cfg Config, c core, lead *leader.Loop, h healthChecker, certificate *certificateMonitor,
) (*nodesession.Link, *nodesession.Session) {
	own, down := cfg.Own, cfg.OwnDown
	if h.driver != nil {
		own, down = h.driver.Own, h.driver.Down
	}
	leases := &nodesession.Link{
		Node: c.id, Consensus: c.consensus, Member: c.member, Leader: lead, Caller: transport.NewCaller(c.port),
		Probe: h.checkForLease, Down: down, Retiring: &certificate.expiresSoon, ServiceCheck: cfg.ServiceCheck,
	}
	if own == nil {
		return leases, nil
	}
	return leases, nodesession.New(leases, own, cfg.Awake, c.log.Named("owners"))
}

// ownerRecord records in the data directory which process of this node may own chains. After a restart,
// the record can prove that the previous process has ended. Its chains then get new owners without waiting
// for its lease to expire. The record also says whether that process may have failed to save when it stopped.
type ownerRecord struct {
	bootID     string // see [Config.Boot]
	canOwn     bool
	hasProgram bool // see [Config.OwnProgram]
	disks      *diskChecker
	log        hclog.Logger

	endedProcess placement.Incarnation // set before the parts that read it start

	stopBegan  chan struct{} // size 1
	failedStop atomic.Bool   // see [datadir.Owner]
}

func newOwnerRecord(cfg Config, disks *diskChecker) *ownerRecord {
	return &ownerRecord{
		bootID: cfg.Boot, canOwn: cfg.canOwn(), hasProgram: cfg.OwnProgram, disks: disks, log: cfg.Logger,
		stopBegan: make(chan struct{}, 1),
	}
}

// endedPredecessor returns the earlier process that is known to have ended, or 0.
func (o *ownerRecord) endedPredecessor() placement.Incarnation { return o.endedProcess }

// programEndTimeout limits how long a starting node waits for the previous agent's service program to be
// killed. Usually this takes milliseconds.
const programEndTimeout = 5 * time.Second

// findEndedOwner returns the previous process of this data directory that could own chains, if that
// process has certainly ended, or else 0. It must be called before this process registers with the leader.
//
// A free lock on the directory is proof only if the previous process ran during this boot of this machine.
// Otherwise the volume may have been detached from a machine on which the process still runs and serves
// its chains. If the process had a separate service program, that program must have ended as well.
func (o *ownerRecord) findEndedOwner(ctx context.Context, dir *datadir.Dir) placement.Incarnation {
	last, err := dir.Owner()
	if err != nil || o.bootID == "" || last.Boot != o.bootID {
		return 0
	}
	if !last.Program {
		return last.Incarnation
	}
	ctx, cancel := context.WithTimeout(ctx, programEndTimeout)
	defer cancel()
	ended, err := dir.ProgramEnded(o.bootID)
	for errors.Is(err, datadir.ErrInUse) && wait.Sleep(ctx, 10*time.Millisecond) {
		ended, err = dir.ProgramEnded(o.bootID)
	}
	if !ended {
		o.log.Warn("the program of the last agent may still run: its chains are free when their lease has expired",
			"error", err)
		return 0
	}
	return last.Incarnation
}

// storeOwner records that this process may own chains. If it cannot, the next process must
// wait until the lease of this one has expired.
func (o *ownerRecord) storeOwner(process placement.Incarnation) {
	if !o.canOwn {
		return
	}
	if err := o.write(process); err != nil {
		o.log.Warn("cannot record this process: after a crash, its chains are free only when the lease has expired",
			"error", err)
	}
}

func (o *ownerRecord) write(process placement.Incarnation) error {
	owner := datadir.Owner{Boot: o.bootID, Incarnation: process, Program: o.hasProgram, FailedStop: o.failedStop.Load()}
	return o.disks.dir.Load().SetOwner(owner)
}

// stopCheckEvery is how often a stopping node checks whether its service has saved.
const stopCheckEvery = 100 * time.Millisecond

// recordStop keeps [datadir.Owner].FailedStop up to date while a node with a runner stops. It runs beside the stop,
// which waits only for a write that has begun.
//
// Suppose that n1, n2 and n3 stop together, and the service on n1 cannot save. No leader is left to commit that
// failure. The next leader only sees the lease expire, as after a crash, and would let a move replace the copy on n1.
// So the next process of n1 must report the failure (docs/internals/rules.md#s38). The flag is also set while the
// service is still saving, because this process may be killed meanwhile.
func (n *Node) recordStop(ctx context.Context) error {
	o := n.ownerRecord
	select {
	case <-ctx.Done():
	case <-o.stopBegan:
	}
	for ; ctx.Err() == nil; wait.Sleep(ctx, stopCheckEvery) {
		failed := n.View().Node(n.id).HasRunner() && !n.ownerSession.HasSaved()
		if o.failedStop.Swap(failed) == failed {
			continue
		}
		err := o.disks.dir.Load().Volume().Do(ctx, func() error { return o.write(n.member.Incarnation()) })
		if err != nil && ctx.Err() == nil {
			o.log.Warn("cannot record whether the service has saved its chains", "error", err)
		}
	}
	return nil
}

// Owned returns the token with which this node owns a chain now.
func (n *Node) Owned(chain placement.ChainID) (token placement.Token, ok bool) {
	if n.ownerSession == nil {
		return 0, false
	}
	return n.ownerSession.Keeper.Owned(chain)
}

// Serves is like Owned. For a database, the copy must also accept clients (docs/internals/rules.md#r3),
// and must have confirmed that recently.
func (n *Node) Serves(chain placement.ChainID) (token placement.Token, ok bool) {
	if token, ok = n.Owned(chain); ok && n.driver != nil && !n.driver.Serves(chain, token) {
		return 0, false
	}
	return token, ok
}

// PromiseOwned returns the time up to which this node is certain to own a chain under the given token, or 0
// if it does not own the chain. The time is on the clock Config.Awake, and is capped at the given limit.
//
// Another node can own the chain before that time only if the call of Config.Own returns.
func (n *Node) PromiseOwned(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	if n.ownerSession == nil {
		return 0
	}
	return n.ownerSession.Keeper.Promise(chain, token, limit)
}

// yieldTimeout limits how long a stopping node waits until other nodes own its chains. Usually the wait is
// only the time for the service to yield and the leader to reassign. Many chains on a slow machine take
// longer.
const yieldTimeout = 20 * time.Second

// YieldOwned releases the chains that this node owns, and waits a moment so that their clients learn of
// it. After that, the service can close its port. Run does this before it stops; call it earlier if the
// service needs the node to finish its last requests. Further calls wait for the first one.
func (n *Node) YieldOwned(ctx context.Context) {
	if n.ownerSession == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	chans.Signal(n.ownerRecord.stopBegan)
	n.ownerSession.Keeper.Stop(ctx)
}
