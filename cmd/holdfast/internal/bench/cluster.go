package bench

import (
	"context"
	"errors"
	"fmt"
	"path/filepath"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// movesMax is a budget that is never used up.
const movesMax = 1 << 20

// refuseAll is a scorer that allows no placement, so that the leader's scheduler decides
// nothing.
func refuseAll(*placement.Chain, *placement.Node) string { return "the benchmark decides" }

// nodes is a cluster of real nodes on loopback that make no copies.
type nodes struct {
	all    []*cluster.Node
	leader atomic.Pointer[cluster.Node] // when last settled
	stop   context.CancelFunc
	ended  sync.WaitGroup
	mu     sync.Mutex
	errs   []error

	settling sync.Mutex // held by settle
}

// newNodes starts nodes with unlimited budgets, and waits until all of them can get copies.
func (s Setup) newNodes(ctx context.Context, dir string, count int) (*nodes, error) {
	running, stop := context.WithCancel(context.Background())
	c := &nodes{stop: stop}
	seed := "127.0.0.1:1" // nothing listens there; the other nodes join this one
	for i := range count {
		registry := new(scheduler.Registry)
		registry.Install(&scheduler.Custom{Refuse: refuseAll})
		name := fmt.Sprintf("n%d", i+1)
		cfg := cluster.Config{
			Node: placement.NodeID(name), DataDir: filepath.Join(dir, fmt.Sprintf("nodes-%d-%s", count, name)), Cluster: "bench",
			BootstrapExpect: count, Listen: "127.0.0.1:0", Profile: cluster.ProfileLAN, Registry: registry,
		}
		if count > 1 {
			cfg.Join = []string{seed}
		}
		var n *cluster.Node
		if s.Observer != nil {
			cfg.OnApply = s.Observer(name, func() *fsm.View { return n.View() })
		}
		n, err := cluster.New(cfg)
		if err != nil {
			return nil, errors.Join(err, c.close())
		}
		c.run(running, n)
		select {
		case <-n.Bound():
		case <-ctx.Done():
			return nil, errors.Join(context.Cause(ctx), c.close())
		}
		if i == 0 {
			seed = n.Address()
		}
		c.all = append(c.all, n)
	}
	if err := c.settle(ctx); err != nil {
		return nil, errors.Join(err, c.close())
	}
	return c, nil
}

func (c *nodes) run(ctx context.Context, n *cluster.Node) {
	c.ended.Go(func() {
		if err := n.Run(ctx); err != nil {
			c.mu.Lock()
			defer c.mu.Unlock()
			c.errs = append(c.errs, err)
		}
	})
}

// settle waits for a leader that sees all nodes as alive, and reports an empty inventory for
// each. Only one caller at a time does so.
func (c *nodes) settle(ctx context.Context) error {
	c.settling.Lock()
	defer c.settling.Unlock()
	why := errors.New("there is no leader")
	err := until(ctx, fmt.Sprintf("%d nodes form a cluster", len(c.all)), func() bool {
		for _, n := range c.all {
			if view, err := n.Read(ctx, cluster.Linearizable); err == nil {
				c.leader.Store(n)
				why = c.prepare(ctx, view)
				return why == nil
			}
		}
		return false
	})
	if err != nil {
		return fmt.Errorf("%w: %w", err, why)
	}
	return nil
}

// prepare raises the budgets and reports for each node that it holds nothing. It returns an
// error if a node is not alive.
func (c *nodes) prepare(ctx context.Context, view *fsm.View) error {
	var ops []fsm.Op
	if config := view.Config; config.MovesMax != movesMax {
		config.MovesMax, config.RepairMovesInMax = movesMax, movesMax
		ops = append(ops, op(fsm.NewPutConfig(config)))
	}
	alive := 0
	view.Nodes.Ascend("", func(id placement.NodeID, n *placement.Node) bool {
		if n.State == placement.NodeAlive {
			alive++
		}
		if !n.Inventoried {
			ops = append(ops, op(&fsm.Report{Node: id, Lineage: view.Lineage, Incarnation: n.Incarnation, Inventory: true, Revision: view.Revision}))
		}
		return true
	})
	if alive < len(c.all) {
		return fmt.Errorf("%d nodes are alive", alive)
	}
	if len(ops) == 0 {
		return nil
	}
	_, err := c.propose(ctx, ops...)
	return err
}

// persist repeats do, with the cluster settled in between, until it succeeds or has
// failed for patience. On a busy machine, the leader may change or a node seem dead.
func (c *nodes) persist(ctx context.Context, do func() error) error {
	for began := time.Now(); ; {
		err := do()
		if err == nil || ctx.Err() != nil || time.Since(began) > patience {
			return err
		}
		if settled := c.settle(ctx); settled != nil {
			return errors.Join(err, settled)
		}
	}
}

func op(body fsm.Body) fsm.Op { return fsm.Op{Actor: "bench", Reason: "bench", Body: body} }

// propose commits operations, all of which must be accepted.
func (c *nodes) propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	results, err := c.leader.Load().Propose(ctx, ops...)
	if err != nil {
		return nil, err
	}
	for _, r := range results {
		if !r.OK() {
			return nil, fmt.Errorf("an operation was refused: %s: %s", r.Code, r.Detail)
		}
	}
	return results, nil
}

// close stops all nodes and waits until they have ended.
func (c *nodes) close() error {
	c.stop()
	c.ended.Wait()
	return errors.Join(c.errs...)
}
