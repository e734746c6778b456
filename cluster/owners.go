package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/internal/nodesession"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// newOwners creates the parts that renew leases, and run the node's service for the chains that it owns.
func (n *Node) newOwners() error {
	n.leases = &nodesession.Link{
		Node: n.cfg.Node, Consensus: n.consensus, Member: n.member, Leader: n.leader, Caller: transport.NewCaller(n.port),
		Probe: n.checkOwner, Down: n.cfg.OwnDown, Retiring: &n.certificate.retiring, ServiceCheck: n.cfg.ServiceCheck,
	}
	if n.cfg.Own != nil {
		n.owners = nodesession.New(n.leases, n.cfg.Own, n.cfg.Awake, n.log.Named("owners"))
	}
	return nil
}

// checkOwner checks that this process can work before it renews its lease. Without a holder
// loop, it must not use the check of the leader's probes: each would refuse the other.
func (n *Node) checkOwner(ctx context.Context) error {
	if n.holder != nil {
		return n.holder.Probe(ctx)
	}
	if err := n.writeDisk(ctx); err != nil {
		return err
	}
	return n.checkRunner()
}

// programEndTimeout limits how long a node that starts waits until the program of its
// predecessor has been killed. Usually this takes milliseconds.
const programEndTimeout = 5 * time.Second

// endedOwner returns the last process of this directory that could own chains, if it ran
// during this boot of the machine and has ended: its lock is free, and so is that of the
// program that acted for it. Otherwise it may live on, such as on a machine from which the
// volume was detached. It must be called before this process announces itself.
func (n *Node) endedOwner(ctx context.Context, dir *datadir.Dir) placement.Incarnation {
	last, err := dir.Owner()
	if err != nil || n.cfg.Boot == "" || last.Boot != n.cfg.Boot {
		return 0
	}
	if !last.Program {
		return last.Incarnation
	}
	ctx, cancel := context.WithTimeout(ctx, programEndTimeout)
	defer cancel()
	ended, err := dir.ProgramEnded(n.cfg.Boot)
	for errors.Is(err, datadir.ErrInUse) && wait.Sleep(ctx, 10*time.Millisecond) {
		ended, err = dir.ProgramEnded(n.cfg.Boot)
	}
	if !ended {
		n.log.Warn("the program of the last agent may still run: its chains are free when their lease has expired", "error", err)
		return 0
	}
	return last.Incarnation
}

// storeOwner records that this process may own chains. If it cannot, the next process must
// wait until the lease of this one has expired.
func (n *Node) storeOwner(process placement.Incarnation) {
	if n.owners == nil || n.cfg.Boot == "" {
		return
	}
	if err := n.dir.Load().SetOwner(datadir.Owner{Boot: n.cfg.Boot, Incarnation: process, Program: n.cfg.OwnProgram}); err != nil {
		n.log.Warn("cannot record this process: after a crash, its chains are free only when the lease has expired", "error", err)
	}
}

// Owned returns the token with which this node owns a chain now.
func (n *Node) Owned(chain placement.ChainID) (token placement.Token, ok bool) {
	if n.owners == nil {
		return 0, false
	}
	return n.owners.Keeper.Owned(chain)
}

// Serves is like Owned. For a chain with acks, the copy must also let clients in
// (docs/internals/rules.md#r3), and must have confirmed that a moment ago.
func (n *Node) Serves(chain placement.ChainID) (token placement.Token, ok bool) {
	if token, ok = n.Owned(chain); ok && n.driver != nil && !n.driver.Serves(chain, token) {
		return 0, false
	}
	return token, ok
}

// PromiseOwned returns until when this node certainly owns a chain under a token, by
// Config.Awake, but not later than limit. It returns 0 if the node does not own it. Until then, no other
// node owns the chain, unless Own returns.
func (n *Node) PromiseOwned(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	if n.owners == nil {
		return 0
	}
	return n.owners.Keeper.Promise(chain, token, limit)
}

// yieldTimeout limits how long a stopping node waits until others own its chains. Usually it takes
// what the service needs, and then a leader. Only many chains on a slow machine take longer.
const yieldTimeout = 20 * time.Second

// YieldOwned gives back what this node owns, and waits a moment so that callers learn of it. After
// that, the service can close its port. Run does this before it stops; call it earlier if the
// service needs the node to finish its last requests. Further calls wait for the first one.
func (n *Node) YieldOwned(ctx context.Context) {
	if n.owners == nil {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, yieldTimeout)
	defer cancel()
	n.owners.Keeper.Stop(ctx)
}
