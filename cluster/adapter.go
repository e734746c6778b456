package cluster

import (
	"context"
	"errors"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// reportTimeout is how long a part of the driver's report may wait for a leader and the commit.
const reportTimeout = 10 * time.Second

// specsTimeout is how long a node has to answer with its recorded specs.
const specsTimeout = 2 * time.Second

// newDriver creates the part that runs the copies of chains with acks. It is the node's service.
func (n *Node) newDriver() error {
	if n.cfg.Adapter == nil {
		return nil
	}
	n.driver = driver.New(driver.Config{
		ID: n.cfg.Node, Node: drivenNode{n}, Adapter: n.cfg.Adapter, Down: n.cfg.OwnDown,
		Awake: n.cfg.Awake, Logger: n.log.Named("adapter"),
		Peers: drivenPeers{n, transport.NewCaller(n.port)}, Ended: func() placement.Incarnation { return n.ended },
	})
	n.cfg.Own, n.cfg.OwnDown = n.driver.Own, n.driver.Down
	return nil
}

// checkRunner checks what manages the copies in place of the holder loop.
func (n *Node) checkRunner() error {
	if n.driver != nil {
		return n.driver.Check()
	}
	return n.external.check()
}

// RecordedSpecs asks a node for the last specs that it has seen for the copies of its adapter.
func (n *Node) RecordedSpecs(ctx context.Context, id placement.NodeID) ([]*driver.Record, error) {
	node := n.View().Node(id)
	switch {
	case id == n.cfg.Node:
		return n.answerSpecs(ctx, transport.Identity{}, struct{}{})
	case node == nil || node.State == placement.NodeDead:
		return nil, errors.New("it is down")
	}
	ctx, cancel := context.WithTimeout(ctx, specsTimeout)
	defer cancel()
	to := n.consensus.Target(node.Instance)
	records, err := rpc.CallTarget[[]*driver.Record](ctx, n.port, to, rpc.MethodSpecs, struct{}{})
	if e, ok := errors.AsType[*transport.RPCError](err); ok && e.Code == transport.RPCCodeInvalid {
		return nil, nil // an older build does not know the method, and has recorded nothing
	}
	return records, err
}

func (n *Node) answerSpecs(context.Context, transport.Identity, struct{}) (records []*driver.Record, _ error) {
	dir := n.dir.Load()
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

// drivenNode implements [driver.Node].
type drivenNode struct{ n *Node }

func (d drivenNode) State() (*fsm.View, placement.Incarnation) {
	return d.n.View(), d.n.member.Incarnation()
}

func (d drivenNode) Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	return d.n.PromiseOwned(chain, token, limit)
}

func (d drivenNode) Tell(chain placement.ChainID, s *placement.Standing) {
	d.n.tellStanding(chain, s)
	if s != nil && s.Vitals.SizeBytes != nil {
		d.n.ReportSize(chain, int64(*s.Vitals.SizeBytes))
	}
}

func (d drivenNode) Report(ctx context.Context, r placement.Report) (fsm.Result, error) {
	return d.n.Report(ctx, r, reportTimeout)
}
