package worker

import (
	"cmp"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"log/slog"
	"net"
	"net/http"
	"os"
	"strings"
	"sync/atomic"
	"time"
	"unicode"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/text/textfile"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Ownership is the right to act alone for a chain.
type Ownership = holder.Ownership

// Gate keeps requests from outliving the ownership of their chain.
type Gate = holder.Gate

// ErrIdle is what Own returns when nobody uses its chain. A chain that was created on demand is then
// deleted, and the next use of its key creates it again.
// If Own returns nil or an error of your own before it is asked to stop, the worker reports the chain as failed.
var ErrIdle = keeper.ErrIdle

// ErrLeaseEnded is what Own returns when it has stopped because its last [Worker.Promise] ran out. That
// is no failure: the worker gets the chain again if its session still exists.
var ErrLeaseEnded = keeper.ErrLapsed

// Config describes a worker. Servers, Pool and Own are required.
type Config struct {
	Servers []string // URLs of servers, or of a load balancer in front of them
	Pool    string
	Own     holder.Own

	Address string // host:port at which callers reach the service
	Name    string // shown to operators; default: the host name
	Zone    string
	Labels  map[string]string

	// Servers below feature level 12 know none of these three. The worker then logs a warning.
	Weight    float64 // its share relative to the other workers; 0 means 1
	ChainsMax int     // the most chains that it takes; 0 means the limit of its pool, if there is one
	NotReady  string  // if not empty, why it takes no chains until [Worker.SetReady]

	// LongStop gives Own the cluster's handover_timeout when the worker stops, and not 5 s. If the servers
	// are too old to name that time, it is 30 s. A time that the pool sets applies in any case.
	LongStop bool
	// ReportsStarts says that Own restarts work that fails, and calls [Worker.ReportStart] each time.
	// Otherwise, [Status] counts each call of Own as one start.
	ReportsStarts bool

	// CAFile is a PEM file with the authorities to trust, in place of TLS.RootCAs. It is read again for each new
	// connection. With either, a server without a scheme is tried with TLS first. Only if it answers that it has
	// none, the worker uses plain HTTP, and logs a warning.
	// The authorities in TLS.RootCAs are never reloaded, so use CAFile to replace an authority without a restart.
	CAFile string

	Token      string       // access token with the role worker or operate
	TLS        *tls.Config  // it has no effect together with HTTPClient
	HTTPClient *http.Client // its Timeout must be 0
	Logger     *slog.Logger // nil: slog.Default
	// Awake is a clock that also runs while the machine sleeps. Only tests set it.
	Awake func() time.Duration
}

// validate names the first field that is wrong. The servers check the name, the zone and the labels.
func (c *Config) validate() error {
	if _, err := placement.ParsePoolID(c.Pool); err != nil {
		return fmt.Errorf("worker: Pool: %w", err)
	}
	host, port, _ := net.SplitHostPort(c.Address)
	switch {
	case len(c.Servers) == 0:
		return errors.New("worker: Servers: name at least one, such as http://127.0.0.1:7401")
	case c.Own == nil:
		return errors.New("worker: Own: it is required")
	case c.Address != "" && (host == "" || port == ""):
		return fmt.Errorf("worker: Address: %q is not of the form host:port", c.Address)
	case c.Weight != 0 && !(c.Weight*float64(placement.ScoreOne) >= 1 && c.Weight <= placement.WeightMax):
		return fmt.Errorf("worker: Weight: %v is not within 0.000001..%d", c.Weight, placement.WeightMax)
	case c.ChainsMax < 0:
		return fmt.Errorf("worker: ChainsMax: %d is negative; 0 means the limit of the pool", c.ChainsMax)
	case strings.ContainsFunc(textfile.Trim(c.Token), unicode.IsControl):
		return errors.New("worker: Token: it has several lines, or a control character")
	case c.HTTPClient != nil && c.CAFile != "":
		return errors.New("worker: CAFile: it cannot be combined with HTTPClient")
	case c.HTTPClient != nil && c.HTTPClient.Timeout != 0:
		return errors.New("worker: HTTPClient: its Timeout must be 0, because requests wait for changes")
	}
	return nil
}

const (
	// grace is how long a chain waits for a call of Own whose context has ended.
	grace = time.Second
	// stopExtra limits a stop beyond the service's time. Usually it takes what the service needs, and then
	// a leader.
	stopExtra = 15 * time.Second
)

// Worker is one process of a pool. Its methods are safe for concurrent use.
type Worker struct {
	session *session
	keeper  *keeper.Keeper
	ran     atomic.Bool
	life    context.Context // ends with Run, or with Abort
	end     context.CancelFunc
}

// Run is [New] followed by [Worker.Run].
func Run(ctx context.Context, cfg Config) error {
	w, err := New(cfg)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

// New checks the configuration. It starts nothing.
func New(cfg Config) (*Worker, error) {
	if err := cfg.validate(); err != nil {
		return nil, err
	}
	if cfg.Name == "" {
		cfg.Name, _ = os.Hostname() // a worker needs no name
	}
	if cfg.Logger == nil {
		cfg.Logger = slog.Default()
	}
	cfg.Logger = cfg.Logger.With("pool", cfg.Pool)
	clock := awake.Machine()
	if cfg.Awake != nil {
		clock = awake.NewWatch(cfg.Awake)
	}
	servers, err := newServers(&cfg)
	if err != nil {
		return nil, err
	}
	w := &Worker{session: newSession(&cfg, servers, clock)}
	if !cfg.ReportsStarts {
		cfg.Own = w.reporting(cfg.Own)
	}
	w.keeper = keeper.New(keeper.Config{
		Session: w.session, Own: cfg.Own, Clock: clock, Logger: cfg.Logger, Grace: grace, Linger: cfg.Address != "",
		StopTimeout: w.StopTimeout,
	})
	w.session.holdings = w.keeper.Holdings
	w.life, w.end = context.WithCancel(context.Background())
	return w, nil
}

// Run joins the pool and calls Own for each chain that the worker gets. When ctx ends, it hands all
// chains over, and returns nil. Own has [Worker.StopTimeout] to yield then. If no server answers, Run
// returns 2 s after that, and the chains are free when the lease has expired.
//
// Run returns an error if the servers refuse its first request for good, as they do with a wrong token.
// It also does if later they refuse the token, or it trusts none of them, for 10 s and beyond its lease.
// But it goes on while it runs chains of a pool that continues on silence.
// After any other failure it logs, and keeps trying. A worker runs only once.
func (w *Worker) Run(ctx context.Context) error {
	if w.ran.Swap(true) {
		return errors.New("worker: it has run before: create another one")
	}
	if ctx.Err() != nil {
		return nil
	}
	stopped := make(chan struct{})
	ignore := context.AfterFunc(ctx, func() {
		defer close(stopped)
		stopping, cancel := context.WithTimeout(w.life, w.StopTimeout()+stopExtra)
		defer cancel()
		w.keeper.Stop(stopping)
		w.end()
	})
	err := w.keeper.Run(w.life)
	w.end()
	if !ignore() {
		<-stopped
	}
	w.session.close()
	return err
}

// Abort ends the contexts of all calls of Own and makes Run return, without a word to the servers.
func (w *Worker) Abort() {
	w.end()
	w.keeper.Abort()
}

// StopTimeout returns how long Own has to yield when the worker stops: the handover_timeout of its pool
// if that sets one, and else 5 s; but see Config.LongStop. It does not change once the stop has begun.
func (w *Worker) StopTimeout() time.Duration { return time.Duration(w.session.stopTime.Load()) }

// SetNotReady tells the servers at once that the worker takes no further chains, and why. It keeps those
// that it has. Each new reason is a write to the cluster's log, so leave out counters and times.
func (w *Worker) SetNotReady(why string) {
	w.session.setNotReady(cmp.Or(placement.CleanWhy(why), noReason))
}

// SetReady tells the servers at once that the worker takes chains.
func (w *Worker) SetReady() { w.session.setNotReady("") }

// Owned returns the token with which the worker owns a chain now. Call it for each request.
func (w *Worker) Owned(chain placement.ChainID) (token placement.Token, ok bool) {
	return w.keeper.Owned(chain)
}

// ReportLoad reports what an owned chain costs, in any unit. It returns an error if load is not a number
// from 0 to 10^12. It ignores chains that the worker does not own.
func (w *Worker) ReportLoad(chain placement.ChainID, load float64) error {
	if _, ok := placement.LoadOf(load); !ok {
		return fmt.Errorf("load: %v is not a number from 0 to 10^12", load)
	}
	if _, ok := w.Owned(chain); ok {
		w.session.loads.report(chain, load)
	}
	return nil
}

// Node returns the worker's name as an owner, POOL:SESSION, or "" while it has no session.
func (w *Worker) Node() placement.NodeID { return w.session.node() }

// Promise returns until when, by Config.Awake, no other worker owns a chain unless Own returns, but
// not later than limit. It returns 0 if the worker does not own the chain under that token. It is for
// a service that cannot be told that its context has ended. In a pool with on_silence continue, the
// lease does not shorten a promise, and others may own the chain sooner (docs/internals/rules.md#w13).
func (w *Worker) Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	return w.keeper.Promise(chain, token, limit)
}
