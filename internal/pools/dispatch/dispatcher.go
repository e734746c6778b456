package dispatch

import (
	"context"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature/levelcap"
	"github.com/holdfast-cluster/holdfast/internal/limits"
	"github.com/holdfast-cluster/holdfast/internal/pools/pace"
	"github.com/holdfast-cluster/holdfast/internal/sessions"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Node is the server on which a Dispatcher runs.
type Node interface {
	// View returns the local state.
	View() *fsm.View
	// LeaderChanged returns a channel that is closed when the leader may have changed.
	LeaderChanged() <-chan struct{}
	// SyncWorkers makes one attempt to get the leader's answer.
	SyncWorkers(context.Context, sessions.Batch) (sessions.Answer, error)
	// WorkerBacklog returns what the leader has lately said about renewals.
	WorkerBacklog() sessions.Backlog
}

// Dispatcher answers the requests of workers, and the first uses of keys.
type Dispatcher struct {
	node Node
	// Each has its own call to the leader, so a renewal never waits behind joins or first uses.
	renewals, joins, uses *queue
	began                 time.Time

	servers atomic.Pointer[[]string] // URLs
	stopped chan struct{}

	mu      sync.Mutex
	waiting map[subject][]chan struct{}
	turns   pace.Joins
}

// subject is what a request waits for: a change of a session, or of a chain.
type subject struct {
	session placement.Incarnation
	chain   placement.ChainID
}

// New returns a Dispatcher. It starts nothing. usage may be nil.
func New(node Node, usage pace.Usage) *Dispatcher {
	d := &Dispatcher{
		node: node, began: time.Now(), stopped: make(chan struct{}), waiting: map[subject][]chan struct{}{},
		renewals: newQueue(node, 0), joins: newQueue(node, limits.WaitingJoins), uses: newQueue(node, 0),
	}
	d.renewals.usage = usage
	d.listServers(node.View())
	return d
}

// Run works until ctx ends, and returns nil. Then all requests are answered at once.
func (d *Dispatcher) Run(ctx context.Context) error {
	var queues sync.WaitGroup
	for _, q := range []*queue{d.renewals, d.joins, d.uses} {
		queues.Go(func() { q.run(ctx) })
	}
	for view := d.wake(nil); ; view = d.wake(view) {
		select {
		case <-view.Next():
		case <-ctx.Done():
			close(d.stopped)
			queues.Wait()
			return nil
		}
	}
}

// wake wakes the requests that the changes since an earlier view concern (docs/internals/rules.md#w11),
// and returns the present view.
func (d *Dispatcher) wake(earlier *fsm.View) *fsm.View {
	view, nodes := d.node.View(), false
	d.mu.Lock()
	defer d.mu.Unlock()
	known := earlier != nil && earlier.Lineage == view.Lineage && view.ChangedSince(earlier.Revision, func(c fsm.Change) bool {
		switch c.Kind {
		case fsm.ChangeWorker:
			_, session, _ := placement.ParseWorkerNode(placement.NodeID(c.ID))
			signal(d.waiting[subject{session: session}]...)
		case fsm.ChangeChain:
			signal(d.waiting[subject{chain: placement.ChainID(c.ID)}]...)
		case fsm.ChangeNode:
			nodes = true
		default:
		}
		return true
	})
	if nodes || !known {
		d.listServers(view)
	}
	if !known {
		for _, all := range d.waiting {
			signal(all...)
		}
	}
	return view
}

// signal wakes whoever waits on the channels, which have size 1.
func signal(channels ...chan struct{}) {
	for _, c := range channels {
		chans.Signal(c)
	}
}

// watch returns a channel that is signalled after each change of the subject, until unwatch. Read the
// state only after this call, or a change may be missed.
func (d *Dispatcher) watch(s subject) chan struct{} {
	changed := make(chan struct{}, 1)
	d.mu.Lock()
	defer d.mu.Unlock()
	d.waiting[s] = append(d.waiting[s], changed)
	return changed
}

func (d *Dispatcher) unwatch(s subject, changed chan struct{}) {
	d.mu.Lock()
	defer d.mu.Unlock()
	all := d.waiting[s]
	if i := slices.Index(all, changed); len(all) > 1 {
		d.waiting[s] = slices.Delete(all, i, i+1)
	} else {
		delete(d.waiting, s)
	}
}

// listServers computes the URLs that answers name.
func (d *Dispatcher) listServers(view *fsm.View) {
	urls := []string{}
	view.Nodes.Ascend("", func(_ placement.NodeID, n *placement.Node) bool {
		switch address := n.Addresses.HTTP; {
		case n.State != placement.NodeAlive || address == "":
		case strings.HasPrefix(address, "https://"):
			urls = append(urls, address)
		default:
			urls = append(urls, "http://"+address)
		}
		return true
	})
	d.servers.Store(&urls)
}

// checkLevel refuses a request while the cluster has no pools.
func checkLevel(view *fsm.View) error { return needLevel(view, placement.PoolsLevel, "pools") }

// needLevel refuses some things while the cluster is below their level. A node without a state cannot tell.
func needLevel(view *fsm.View, level int, what string) error {
	if view.Lineage == "" || view.FeatureLevel >= level {
		return nil
	}
	return api.NewProblem(api.Unsupported, "%s need feature level %d, and the cluster is at level %d: %s",
		what, level, view.FeatureLevel, levelcap.Advice(&view.View, level))
}

func stopping() error {
	return api.NewProblem(api.NotReady, "this server is stopping: ask another one")
}

func restored() error {
	return api.NewProblem(api.NotReady, "the state was replaced while the request waited: ask again")
}
