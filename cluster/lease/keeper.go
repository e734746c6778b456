package lease

import (
	"context"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/internal/nodesession"
	"github.com/holdfast-cluster/holdfast/cluster/rpc"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Config is what a Keeper needs from its node. All fields but Down, Retiring and ServiceCheck are
// required.
type Config struct {
	Node        placement.NodeID
	View        func() *fsm.View
	Incarnation func() placement.Incarnation // 0 = not known yet
	// Check verifies that the loop that manages the node's copies responds, and that the data directory is writable.
	// A process that fails the check must not renew its lease.
	Check func(context.Context) error
	// Renew asks the leader to renew the lease. Release gives chains back to the leader.
	Renew   func(context.Context, rpc.LeaseRequest) (rpc.LeaseAnswer, error)
	Release func(context.Context, []fsm.Release) error
	// Awake is a clock that also runs while the machine sleeps.
	Awake  func() time.Duration
	Own    holder.Own
	Down   func() bool // reports whether the service is not running; nil = it always runs
	Logger hclog.Logger
	// Retiring reports whether other nodes should take over the chains for now. nil = never.
	Retiring func() bool
	// ServiceCheck is the health check of the service, which the leader learns with each renewal.
	ServiceCheck string
}

// Keeper renews the lease of one process, and runs the service for the chains that the process owns.
type Keeper struct{ session *nodesession.Session }

// New returns a keeper. It starts nothing.
func New(cfg Config) *Keeper {
	return &Keeper{session: nodesession.New(nodeAdapter{cfg}, cfg.Own, cfg.Awake, cfg.Logger)}
}

// Run renews the lease and runs the service until ctx ends. It then cancels all calls of Config.Own, and briefly
// waits for them to return.
func (k *Keeper) Run(ctx context.Context) error { return k.session.Run(ctx) }

// Owned returns the token with which this process owns a chain now. It is fast enough to be
// called for each request.
func (k *Keeper) Owned(chain placement.ChainID) (token placement.Token, ok bool) {
	return k.session.Keeper.Owned(chain)
}

// Promise returns the time, on the clock Config.Awake, until which this process is certain to own a chain under
// the given fencing token. The result is at most limit, and 0 if the process does not own the chain. Until that
// time no other node owns the chain, unless Config.Own returns.
func (k *Keeper) Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	return k.session.Keeper.Promise(chain, token, limit)
}

// Stop releases all chains (docs/internals/rules.md#o8). Call it while Run is still running. It waits until the
// leader knows of the release, and the service's clients have had time to notice it. It returns early if ctx
// ends. Further calls wait for the first one.
func (k *Keeper) Stop(ctx context.Context) { k.session.Keeper.Stop(ctx) }

// nodeAdapter adapts a Config to the interface [nodesession.Node].
type nodeAdapter struct{ cfg Config }

func (n nodeAdapter) View() *fsm.View                 { return n.cfg.View() }
func (n nodeAdapter) Check(ctx context.Context) error { return n.cfg.Check(ctx) }

func (n nodeAdapter) Describe() rpc.LeaseRequest {
	return rpc.LeaseRequest{
		Node: n.cfg.Node, Incarnation: n.cfg.Incarnation(), Check: n.cfg.ServiceCheck,
		Down: n.cfg.Down != nil && n.cfg.Down(), Retiring: n.cfg.Retiring != nil && n.cfg.Retiring(),
	}
}

func (n nodeAdapter) Renew(ctx context.Context, asked rpc.LeaseRequest) (rpc.LeaseAnswer, error) {
	return n.cfg.Renew(ctx, asked)
}

func (n nodeAdapter) Release(ctx context.Context, items []fsm.Release) error {
	return n.cfg.Release(ctx, items)
}
