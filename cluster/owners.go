package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/datadir"
	"github.com/holdfast-cluster/holdfast/cluster/lease"
	"github.com/holdfast-cluster/holdfast/cluster/lessor"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// newOwners creates the part that runs the node's service for the chains that it owns.
func (n *Node) newOwners() error {
	if n.cfg.Own == nil {
		return nil
	}
	n.owners = lease.New(lease.Config{
		Node: n.cfg.Node, View: n.View, Incarnation: n.member.Incarnation, Check: n.checkOwner,
		Renew: func(ctx context.Context, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
			return rpc.AskLeader(ctx, n.port, n.consensus, rpc.MethodLease, asked, n.renewLease)
		},
		Release: func(ctx context.Context, items []fsm.Release) error {
			_, err := rpc.AskLeader(ctx, n.port, n.consensus, rpc.MethodRelease, rpc.ReleaseRequest{Node: n.cfg.Node, Items: items}, n.release)
			return err
		},
		Retiring: n.certificate.retiring.Load, ServiceCheck: n.cfg.ServiceCheck,
		Awake: n.cfg.Awake, Own: n.cfg.Own, Down: n.cfg.OwnDown, Logger: n.log.Named("owners"),
	})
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
	return n.external.check()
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
	return n.owners.Owned(chain)
}

// PromiseOwned returns until when this node certainly owns a chain under a token, by
// Config.Awake, but not later than limit. See [lease.Keeper.Promise].
func (n *Node) PromiseOwned(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	if n.owners == nil {
		return 0
	}
	return n.owners.Promise(chain, token, limit)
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
	n.owners.Stop(ctx)
}

// answerLease renews the lease of another node. Only the leader can do this.
func (n *Node) answerLease(ctx context.Context, peer transport.Identity, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
	if err := n.member.Authorize(peer, asked.Node); err != nil {
		return rpc.LeaseAnswer{}, err
	}
	return n.renewLease(ctx, asked)
}

func (n *Node) renewLease(ctx context.Context, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
	if n.consensus.Serving(ctx) == nil {
		return rpc.LeaseAnswer{}, n.consensus.NotLeader()
	}
	lease, err := n.leader.Renew(ctx, lessor.Renewal(asked))
	return rpc.LeaseAnswer(lease), err
}

// answerRelease gives back chains of another node. Only the leader can do this.
func (n *Node) answerRelease(ctx context.Context, peer transport.Identity, asked rpc.ReleaseRequest) (struct{}, error) {
	if err := n.member.Authorize(peer, asked.Node); err != nil {
		return struct{}{}, err
	}
	return n.release(ctx, asked)
}

func (n *Node) release(ctx context.Context, asked rpc.ReleaseRequest) (struct{}, error) {
	_, err := n.Propose(ctx, fsm.Op{Actor: fsm.NodeActor(asked.Node), Reason: "given back", Body: &fsm.ReleaseOwners{Items: asked.Items}})
	return struct{}{}, err
}
