package agent

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	stdlog "log"
	"log/slog"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"github.com/holdfast-cluster/holdfast/agent/authfile"
	"github.com/holdfast-cluster/holdfast/agent/supervise"
	"github.com/holdfast-cluster/holdfast/api/server"
	"github.com/holdfast-cluster/holdfast/cluster"
	"github.com/holdfast-cluster/holdfast/content"
	"github.com/holdfast-cluster/holdfast/internal/pools/dispatch"
	"github.com/holdfast-cluster/holdfast/internal/sys/backlog"
	"github.com/holdfast-cluster/holdfast/internal/sys/diskerr"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// Times of startup and shutdown.
const (
	readyPoll    = 50 * time.Millisecond
	drainTimeout = time.Second // for requests in progress when the agent is stopped
)

// Agent runs one node with its API and storage. Create one with New; it can run only
// once.
type Agent struct {
	cfg    Config
	ports  secured
	log    *slog.Logger
	ran    atomic.Bool
	node   atomic.Pointer[cluster.Node]
	http   atomic.Pointer[string]
	local  string // address of the API for programs on this machine; set by Run
	store  *content.Store
	tokens *authfile.File // nil without an AuthFile
	awake  func() time.Duration
	desk   *supervise.Desk // nil without a Service
	scorer scheduler.Registry
	ready  chan struct{}
	killed context.Context // canceled by Kill
	kill   context.CancelFunc

	adapter *supervise.Adapter // nil without an AdapterCommand

	sharesVolume   bool       // the content is on the volume of the data directory
	earlyDataBytes int64      // cluster.Node.DataBytes until there is a node
	stopping       chan error // size 1: the agent has begun to stop, after this failure if any
}

// New checks the configuration, including the token file. An error names the invalid
// field. It starts nothing.
func New(cfg Config) (*Agent, error) {
	if err := cfg.Validate(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	a := &Agent{cfg: cfg.withDefaults(), ready: make(chan struct{}), store: content.NewStore(), awake: cfg.Testing.Awake}
	if a.awake == nil {
		a.awake = cluster.AwakeClock()
	}
	a.log, a.stopping = a.cfg.Logger, make(chan error, 1)
	a.scorer.Install(a.cfg.Scorer)
	a.killed, a.kill = context.WithCancel(context.Background())
	a.prepareProgram()
	// Run creates the actual node, because it needs the address of the API. This one only
	// checks the configuration early.
	var err error
	if a.ports, err = a.cfg.secure(); err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	earlyCfg, err := a.nodeConfig("")
	if err == nil {
		var early *cluster.Node
		if early, err = cluster.New(earlyCfg); err == nil {
			a.sharesVolume, a.earlyDataBytes = a.cfg.sharesVolume(), early.DataBytes()
		}
	}
	if err == nil && cfg.AuthFile != "" {
		if a.tokens, err = authfile.Open(cfg.AuthFile, a.log); err != nil {
			err = invalid("auth-file", "%w", err)
		}
	}
	if err != nil {
		return nil, fmt.Errorf("agent: %w", err)
	}
	return a, nil
}

// Node returns the node, or nil before Run has bound the API port.
func (a *Agent) Node() *cluster.Node { return a.node.Load() }

// Registry returns the registry with this node's scorer, at first [Config.Scorer]. Another one may
// be installed at any time; the leader uses it from its next tick on. Scorers are not replicated,
// so install it on every node that may lead, and again after a restart.
func (a *Agent) Registry() *scheduler.Registry { return &a.scorer }

// Owned returns the token with which this node owns a chain now. It takes tens of nanoseconds,
// so request handlers can call it each time.
func (a *Agent) Owned(chain placement.ChainID) (token placement.Token, ok bool) {
	if n := a.node.Load(); n != nil {
		return n.Owned(chain)
	}
	return 0, false
}

// ReportLoad reports what a chain costs on this node now, so that busy chains are spread
// (docs/concepts/scoring.md#measured-load): requests per second, CPU, bytes or anything else, but the same for all chains.
// Call it every few seconds on the node that does the chain's work, also when the load is 0. A load that is
// negative or not a number is ignored.
func (a *Agent) ReportLoad(chain placement.ChainID, load float64) {
	if n := a.node.Load(); n != nil {
		_ = n.ReportLoad(chain, load) // invalid loads are ignored
	}
}

// ReportSize reports how many bytes this node's copy of a chain has now, if your service writes it
// in place (docs/reference/protocols.md#copies-that-grow). Call it as often as you like: changes of more than 2 %
// are committed, at most every five seconds. It replaces the size that the Runner lists for the copy.
// Chains with uploaded content and sizes below 1 are ignored.
func (a *Agent) ReportSize(chain placement.ChainID, bytes int64) {
	if n := a.node.Load(); n != nil {
		n.ReportSize(chain, bytes)
	}
}

// Addr returns the advertised node address, or "" before the port is bound.
func (a *Agent) Addr() string {
	if n := a.node.Load(); n != nil {
		return n.Address()
	}
	return ""
}

// HTTPAddr returns the advertised API address, or "" before the port is bound.
func (a *Agent) HTTPAddr() string {
	if s := a.http.Load(); s != nil {
		return *s
	}
	return ""
}

// Ready returns a channel that is closed once the node has applied everything that was
// committed when it announced itself to a leader. It is never closed if Run ends before
// that.
func (a *Agent) Ready() <-chan struct{} { return a.ready }

// Kill makes Run stop at once: it neither transfers leadership nor finishes requests. It
// may be called more than once, concurrently, and while Run is already stopping.
func (a *Agent) Kill() { a.kill() }

// Run starts everything, runs until ctx ends, stops everything and returns nil. If the
// agent fails earlier, Run returns the cause, and the process should exit. It does so within
// seconds, even if a part cannot be stopped because a disk hangs.
func (a *Agent) Run(ctx context.Context) error {
	if !a.ran.CompareAndSwap(false, true) {
		return errors.New("agent: Run called twice")
	}
	return diskerr.Explain(a.runBounded(ctx), a.cfg.DataDir, a.cfg.ContentDir)
}

func (a *Agent) run(ctx context.Context) error {
	ln, err := a.bind()
	if err != nil {
		return err
	}
	r, err := a.assemble()
	if err == nil {
		err = r.node.Check() // before the API reports that the agent is running
	}
	if err != nil {
		ln.Close()
		return err
	}
	// No wait is deferred. After a panic, nothing would end the parts, and the process would hang.
	r.launch(func() error { return r.own.serve(ln, a.ports.listen) })
	a.log.Info("serving the API; the node is not ready yet", "http", a.HTTPAddr())
	opened := context.AfterFunc(ctx, func() { a.beginStop(nil) })
	stopStore, err := r.startStore()
	opened()
	if err == nil {
		stopMeasuring := r.startMeasuring()
		err = r.run(ctx)
		stopMeasuring()
		stopStore()
	}
	r.own.stop()
	r.parts.Wait()
	return err
}

// bind binds the API port.
func (a *Agent) bind() (net.Listener, error) {
	ln, err := a.cfg.Testing.Network.Listen(a.cfg.HTTP)
	if errors.Is(err, syscall.EADDRINUSE) {
		return nil, fmt.Errorf("HTTP address %s is in use: stop the other process, or listen on another address: %w", a.cfg.HTTP, err)
	}
	if err != nil {
		return nil, fmt.Errorf("bind HTTP address %s: %w", a.cfg.HTTP, err)
	}
	bound := ln.Addr().String()
	a.local = bound
	if host, port, _ := net.SplitHostPort(bound); anyAddress(host) {
		a.local = net.JoinHostPort("127.0.0.1", port)
	}
	if a.cfg.HTTPAdvertise != "" {
		host, port, _ := net.SplitHostPort(a.cfg.HTTPAdvertise) // Validate has checked it
		if port == "0" || port == "" {
			_, port, _ = net.SplitHostPort(bound)
		}
		bound = net.JoinHostPort(host, port)
	}
	a.http.Store(&bound)
	return ln, nil
}

// running contains the parts created by one Run.
type running struct {
	agent     *Agent
	node      *cluster.Node
	room      room             // that the node was created with
	content   *content.Service // nil without the filestore
	workers   *dispatch.Dispatcher
	api       *server.Server
	backlog   *backlog.Watch
	own       *service // the API port
	forwarded *service // the API on the node port
	pulls     *service // content on the node port; nil without the filestore
	parts     sync.WaitGroup
	failed    chan error // error of the first part that failed
}

// assemble creates the node and its handlers. It starts nothing.
func (a *Agent) assemble() (*running, error) {
	r := &running{agent: a, failed: make(chan error, 1)}
	cfg, err := a.nodeConfig(a.HTTPAddr())
	if err != nil {
		return nil, err
	}
	meter, err := newMeter(a.cfg.Version)
	if err == nil {
		err = meter.expiry(a.ports)
	}
	if err != nil {
		return nil, err
	}
	cfg.Metrics, r.room = meter.cluster(), room{cfg.CapacityBytes, cfg.Capabilities}
	if r.node, err = cluster.New(cfg); err != nil {
		return nil, err
	}
	b := bridge{r.node, a.desk}
	r.workers = dispatch.New(r.node, a.cfg.Testing.ProcessorTime)
	if a.cfg.filestore() {
		r.content = content.New(placement.NodeID(a.cfg.Node), b, a.store, r.node.PullTransport())
	}
	handler, err := server.New(a.serverConfig(cfg, b, r.workers, r.content, meter))
	if err != nil {
		return nil, err
	}
	r.api = handler
	if r.content != nil {
		r.pulls = newService("content on the node port", "pull", meter, a.store)
	}
	r.own = newService("API port", "http", meter, handler)
	r.forwarded = newService("API on the node port", "node", meter, handler.Peers())
	r.backlog = &backlog.Watch{Now: a.awake, Long: func() time.Duration { return b.View().Config.RequestTTL / 2 }}
	r.backlog.Attach(r.own.http)
	r.backlog.Attach(r.forwarded.http)
	r.own.http.ErrorLog = stdlog.New(httpLog{a.log}, "", 0)
	a.node.Store(r.node)
	return r, nil
}

// serverConfig connects the API to the parts, which all exist by now. contents is nil without the filestore.
func (a *Agent) serverConfig(
	cfg cluster.Config, b bridge, workers *dispatch.Dispatcher, contents *content.Service, meter *meter,
) server.Config {
	n := b.node
	c := server.Config{
		Version: a.cfg.Version, Hosts: a.cfg.hosts(), Aliases: a.cfg.HTTPHosts, Limits: requestLimits(cfg.Capabilities),
		FixedHeartbeat: cfg.Profile != "" && cfg.Profile != cluster.ProfileAuto,
		Workers:        workers, Metrics: meter.registry,
		OnError: func(err error) { a.log.Error("internal error in a request", "error", err) },

		// The node answers these itself.
		History: n, PoolLeader: n, Inspector: n,
		LeaderTime: n.LeaderTime, ClusterTime: n.ClusterTime, LastProbed: n.LastProbed, LateVoters: n.LateVoters,
		Heard: n.Heard, OwnConditions: n.OwnConditions, ServiceHealth: n.ServiceHealth, Scorers: n.Scorers,
		Standings: n.Standings, WorkerLateness: n.WorkerLateness, ReportLoad: n.ReportLoad,

		// For these, the bridge converts its answers and errors.
		State: b, Writer: b, Leadership: b, Decider: b, Operator: b, Telemetry: b,
		TakeVote: b.takeVote, Replicas: b.replicas, JoinStatus: b.joinStatus, CatchingUp: b.catchingUp,
		Serves: b.serves, RenewalsLate: b.renewalsLate,
	}
	// A missing part must leave its field nil, which a nil pointer in an interface would not.
	if contents != nil {
		c.Content = contents
	}
	if a.cfg.ExternalRunner {
		c.Runner = b
	}
	if a.desk != nil {
		c.Program = a.desk
	}
	if a.adapter != nil {
		c.Adapter = a.adapter
	}
	if a.tokens != nil {
		c.Authenticate = a.tokens.Authenticate
	}
	return c
}

// launch runs a part in a new goroutine. If the part returns an error, the agent stops.
func (r *running) launch(part func() error) {
	r.parts.Go(func() {
		if err := part(); err != nil {
			select {
			case r.failed <- err:
			default: // another part failed first
			}
		}
	})
}

// run runs the node and its servers until ctx ends or something fails. Then it stops them
// in the order given in doc.go.
func (r *running) run(ctx context.Context) error {
	log := r.agent.log
	nodeCtx, endNode := context.WithCancel(context.Background())
	defer endNode()
	nodeEnded := make(chan error, 1)
	r.parts.Go(func() { nodeEnded <- r.node.Run(nodeCtx) })
	r.parts.Go(func() { r.backlog.Run(nodeCtx) })
	workersCtx, endWorkers := context.WithCancel(nodeCtx)
	defer endWorkers()
	r.launch(func() error { return r.workers.Run(workersCtx) })
	r.launch(func() error { return r.forwarded.serve(r.node.HTTPListener(), plain) })
	if r.pulls != nil {
		r.launch(func() error { return r.pulls.serve(r.node.PullListener(), plain) })
	}
	if tokens := r.agent.tokens; tokens != nil {
		r.launch(func() error { return tokens.Run(nodeCtx) })
	}
	r.parts.Go(func() { r.agent.announceReady(nodeCtx, r.node) })
	service := r.startProgram()
	if r.agent.ports != (secured{}) {
		r.parts.Go(func() { r.agent.ports.follow(nodeCtx, log) })
	}

	var err error
	select {
	case <-ctx.Done():
		r.node.YieldOwned(r.agent.killed) // the service may save its state through this API
		r.awaitPrimaries()
		service.stop()
		log.Info("shutting down: refusing new requests and finishing those in progress")
		endWorkers()
		r.drain()
	case <-r.agent.killed.Done():
		r.node.Kill() // before its context ends, or it would begin an orderly stop
	case err = <-r.failed:
		log.Error("stopping: a part failed", "error", err)
	case <-r.node.Failed().Done():
		err = fmt.Errorf("node %s: %w", r.agent.cfg.Node, context.Cause(r.node.Failed()))
	case err = <-nodeEnded:
		nodeEnded <- err // for the receive below
	}
	r.agent.beginStop(err)
	r.own.close() // its handlers may wait for a disk, which must not keep the node running
	service.kill()
	stop := context.AfterFunc(r.agent.killed, r.node.Kill)
	log.Info("stopping the node: transferring leadership if it is the leader")
	endNode()
	err = cmp.Or(err, <-nodeEnded)
	stop()
	r.own.stop()
	r.forwarded.stop()
	r.api.Close()
	if r.pulls != nil {
		r.pulls.stop()
	}
	log.Info("node stopped; closing the content directory")
	return err
}

// announceReady closes a.ready once the node is ready.
func (a *Agent) announceReady(ctx context.Context, node *cluster.Node) {
	for began := time.Now(); !node.Status().Ready; {
		select {
		case <-ctx.Done():
			return
		case <-time.After(max(readyPoll, time.Since(began)/10)): // a node may wait for a long time
		}
	}
	close(a.ready)
	a.log.Info("ready", "node", a.cfg.Node, "address", a.Addr(), "http", a.HTTPAddr())
}
