package cluster

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// drivenPeers implements [driver.Peers]. None of it needs a leader.
type drivenPeers struct {
	n      *Node
	caller *transport.Caller
}

func (p drivenPeers) CheckDisk(ctx context.Context) error { return p.n.writeDisk(ctx) }

func (p drivenPeers) Renew(
	ctx context.Context, id placement.NodeID, r driver.RenewRequest,
) (driver.RenewAnswer, error) {
	node := p.n.View().Node(id)
	if node == nil {
		return driver.RenewAnswer{}, fmt.Errorf("node %s is not a member", id)
	}
	to := p.n.consensus.Target(node.Instance)
	return rpc.CallTargetOften[driver.RenewAnswer](ctx, p.caller, to, driver.RenewMethod, r)
}

func (p drivenPeers) Extend(chain placement.ChainID, token placement.Token, until time.Duration) {
	p.n.owners.Keeper.Extend(chain, token, until)
}

// answerRenewals renews the leases of another node's primaries.
func (n *Node) answerRenewals(
	ctx context.Context, peer transport.Identity, r driver.RenewRequest,
) (driver.RenewAnswer, error) {
	if n.driver == nil {
		return driver.RenewAnswer{}, errors.New("this node has no adapter")
	}
	return n.driver.Renew(ctx, placement.NodeID(peer.Node), r)
}
