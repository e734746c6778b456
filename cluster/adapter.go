package cluster

import (
	"context"
	"time"

	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/replicas/driver"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// reportTimeout is how long a part of the driver's report may wait for a leader and the commit.
const reportTimeout = 10 * time.Second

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
