package testcluster

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/http"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
	"github.com/holdfast-cluster/holdfast/worker"
)

// Worker is one process of a pool, on a machine of its own. It cannot be restarted: start another one.
// Methods that cause faults must be called by the test's goroutine.
type Worker struct {
	c        *Cluster
	host     string
	cfg      worker.Config // the test's original configuration, kept to start a replacement
	pool     placement.PoolID
	process  *worker.Worker
	cancel   context.CancelFunc
	done     chan struct{} // closed when Run has returned, and err is set
	err      error
	pausedAt atomic.Int64 // the time at which Pause froze the worker's clock; 0 = not paused

	cutLinks     map[linkDirection]bool // guarded by Cluster.mu
	exitExpected bool                   // the test knows that it has ended
}

// linkDirection identifies one direction of the link between a worker and a node.
type linkDirection struct {
	node     int
	toWorker bool
}

// StartWorker starts a worker, and does not wait until it has joined. cfg needs Pool and Own. By default,
// Servers has all nodes, and the workers have the names w1, w2 and so on. HTTPClient, TLS and Awake are
// ignored. The worker ends with the test.
func (c *Cluster) StartWorker(cfg worker.Config) *Worker {
	c.t.Helper()
	return c.startWorker(cfg, func(tr http.RoundTripper) http.RoundTripper { return tr })
}

func (c *Cluster) startWorker(cfg worker.Config, wrap func(http.RoundTripper) http.RoundTripper) *Worker {
	c.t.Helper()
	k := len(c.Workers()) + 1
	w := &Worker{
		c: c, host: fmt.Sprintf("w%d", k), cfg: cfg, pool: placement.PoolID(cfg.Pool),
		done: make(chan struct{}), cutLinks: map[linkDirection]bool{},
	}
	c.journalf("StartWorker %s in pool %s", w, cfg.Pool)
	host, tr := c.net.Host(w.host, fmt.Sprintf("10.1.%d.%d", k/256, k%256)), c.newHTTPTransport()
	tr.DialContext = func(ctx context.Context, _, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, 3*time.Second) // as a worker's own client does
		defer cancel()
		return c.dialFrom(ctx, addr, func(*member) transport.Network { return host })
	}
	if len(cfg.Servers) == 0 {
		for _, i := range c.Nodes() {
			cfg.Servers = append(cfg.Servers, c.URL(i))
		}
	}
	if cfg.Own != nil {
		cfg.Own = w.withOwnerChecks(cfg.Own)
	}
	cfg.Name, cfg.Logger = cmp.Or(cfg.Name, w.host), cmp.Or(cfg.Logger, c.logs.logger(w.host))
	cfg.HTTPClient, cfg.Awake = &http.Client{Transport: wrap(tr)}, w.leaseClock
	var err error
	if w.process, err = worker.New(cfg); err != nil {
		c.t.Fatalf("testcluster: StartWorker: %v", err)
	}
	ctx, cancel := context.WithCancel(context.Background())
	w.cancel = cancel
	w.updateFaults(func() { c.workers = append(c.workers, w) })
	go func() { // close, Kill or Stop waits for done
		defer close(w.done)
		w.err = w.process.Run(ctx)
		tr.CloseIdleConnections()
	}()
	return w
}

// withOwnerChecks wraps an Own function so that the cluster checks its calls against the ownership invariants.
func (w *Worker) withOwnerChecks(own holder.Own) holder.Own {
	own = w.c.ownerTracker.Watch(placement.NodeID(w.host), own)
	return func(ctx context.Context, o holder.Ownership) error {
		pool := w.c.newestView().Pool(w.pool)
		w.c.ownerTracker.MayOverlap(o.Chain, pool != nil && pool.OnSilence == placement.SilenceContinue)
		return own(ctx, o)
	}
}

func (w *Worker) leaseClock() time.Duration {
	return cmp.Or(time.Duration(w.pausedAt.Load()), leaseClock())
}

// String returns the name of the worker's machine, as it appears in the logs: w1, w2 and so on.
func (w *Worker) String() string { return w.host }

// Process returns the worker itself, for methods such as Owned, ReportLoad, SetNotReady and Status.
func (w *Worker) Process() *worker.Worker { return w.process }

// Node returns the worker's name as an owner, POOL:SESSION, or "" while it has no session.
func (w *Worker) Node() placement.NodeID { return w.process.Node() }

// Running reports whether the worker is running.
func (w *Worker) Running() bool {
	return !chans.Closed(w.done)
}

// Stop ends the worker gracefully, like SIGTERM, and waits for its end. It hands its chains over first.
func (w *Worker) Stop() {
	w.c.t.Helper()
	w.c.journalf("Stop worker %s", w)
	w.requireRunning("Stop")
	w.Resume()
	w.cancel()
	if err := w.Ended(); err != nil {
		w.c.failf("stop worker %s: %v", w, err)
	}
}

// Kill ends the worker like kill -9. Its chains are free when its lease has expired.
func (w *Worker) Kill() {
	w.c.t.Helper()
	w.c.journalf("Kill worker %s", w)
	w.requireRunning("Kill")
	w.killIfRunning()
}

func (w *Worker) requireRunning(method string) {
	w.c.t.Helper()
	if !w.Running() {
		w.c.t.Fatalf("testcluster: %s: worker %s is not running", method, w)
	}
}

// killIfRunning kills the worker if it is running.
func (w *Worker) killIfRunning() {
	if w.Running() {
		w.c.net.Kill(w.host)
		w.process.Abort()
		_ = w.Ended() // its error would only say that the network is gone
	}
	w.cancel()
}

// Ended waits until the worker ends by itself, and returns the reason. A test fails if a worker ends by
// itself and Ended is not called.
func (w *Worker) Ended() error {
	<-w.done
	w.exitExpected = true
	return w.err
}

// Pause makes the worker appear stopped: it cannot communicate, and does not notice the end of its lease
// until Resume. Its calls of Own go on meanwhile, like writes that are under way, so they overlap with
// those of the next owner. The cluster allows that. Use it to test your fencing
// (docs/concepts/ownership.md#fencing).
func (w *Worker) Pause() {
	w.c.journalf("Pause worker %s", w)
	w.c.ownerTracker.Pause(placement.NodeID(w.host))
	w.updateFaults(func() { w.pausedAt.CompareAndSwap(0, int64(leaseClock())) })
}

// Resume ends a pause. The worker's clock jumps forward by the length of the pause.
func (w *Worker) Resume() {
	if w.paused() {
		w.c.journalf("Resume worker %s", w)
		w.updateFaults(func() { w.pausedAt.Store(0) })
		w.c.ownerTracker.Resume(placement.NodeID(w.host))
	}
}

func (w *Worker) paused() bool { return w.pausedAt.Load() != 0 }

// Partition stops all traffic between the worker and these nodes, or all nodes if none is given, in
// addition to earlier cuts. [Worker.Heal] and [Cluster.Heal] end it.
func (w *Worker) Partition(nodes ...int) {
	w.c.t.Helper()
	w.addCuts("Partition", nodes, false, true)
}

// CutRequests is like Partition, but only for the direction from the worker to the nodes.
func (w *Worker) CutRequests(nodes ...int) {
	w.c.t.Helper()
	w.addCuts("CutRequests", nodes, false)
}

// CutAnswers is like Partition, but only for the direction from the nodes to the worker.
func (w *Worker) CutAnswers(nodes ...int) {
	w.c.t.Helper()
	w.addCuts("CutAnswers", nodes, true)
}

// Heal ends all cuts of this worker.
func (w *Worker) Heal() {
	w.updateFaults(func() {
		if len(w.cutLinks) > 0 {
			w.c.journalf("Heal worker %s", w)
		}
		clear(w.cutLinks)
	})
}

// addCuts cuts the given directions between the worker and some nodes. method is the caller's name, for the
// journal.
func (w *Worker) addCuts(method string, nodes []int, toWorker ...bool) {
	w.c.t.Helper()
	if len(nodes) == 0 {
		nodes = w.c.Nodes()
	}
	w.c.journalf("%s worker %s: nodes %v", method, w, nodes)
	for _, i := range nodes {
		for _, direction := range toWorker {
			way := linkDirection{w.c.member(i).number, direction}
			w.updateFaults(func() { w.cutLinks[way] = true })
		}
	}
}

// updateFaults runs the callback while it holds Cluster.mu, and then applies the current faults to the network.
func (w *Worker) updateFaults(do func()) {
	w.c.mu.Lock()
	defer w.c.mu.Unlock()
	do()
	w.c.applyCuts()
}

// applyCuts applies the worker's faults to the network. The caller must hold Cluster.mu.
func (w *Worker) applyCuts() {
	for _, m := range w.c.members {
		paused := m.paused || w.paused()
		if paused || w.cutLinks[linkDirection{m.number, false}] {
			w.c.net.CutOneWay(w.host, m.name)
		}
		if paused || w.cutLinks[linkDirection{m.number, true}] {
			w.c.net.CutOneWay(m.name, w.host)
		}
	}
}
