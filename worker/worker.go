// Package worker owns chains of a pool, without raft, gossip or a data directory.
package worker

import (
	"context"
	"crypto/tls"
	"errors"
	"log/slog"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Ownership is the right to act alone for a chain.
type Ownership = holder.Ownership

// ErrIdle is what Own returns when nobody uses its chain. A chain that was created on demand is then
// deleted, and the next use of its key creates it again.
var ErrIdle = errors.New("the chain is idle")

// Config describes a worker. Servers, Pool and Own are required.
type Config struct {
	Servers []string // URLs of servers, or of a load balancer in front of them
	Pool    string
	Own     holder.Own

	Address string // host:port at which callers reach the service
	Name    string // shown to operators; default: the host name
	Zone    string
	Labels  map[string]string

	Token      string       // access token with the role worker or operate
	TLS        *tls.Config  // it has no effect together with HTTPClient
	HTTPClient *http.Client // its Timeout must be 0
	Logger     *slog.Logger // nil: slog.Default
	// Awake is a clock that also runs while the machine sleeps. Only tests set it.
	Awake func() time.Duration
}

// Worker is one process of a pool. Its methods are safe for concurrent use.
type Worker struct{}

// Run is [New] followed by [Worker.Run].
func Run(ctx context.Context, cfg Config) error {
	w, err := New(cfg)
	if err != nil {
		return err
	}
	return w.Run(ctx)
}

// New checks the configuration. It starts nothing.
func New(Config) (*Worker, error) { return nil, errors.ErrUnsupported }

// Run joins the pool and calls Own for each chain that the worker gets. When ctx ends, it hands all
// chains over, and returns nil.
func (w *Worker) Run(context.Context) error { return errors.ErrUnsupported }

// Abort ends the contexts of all calls of Own and makes Run return, without a word to the servers.
func (w *Worker) Abort() {}

// Owned returns the token with which the worker owns a chain now. Call it for each request.
func (w *Worker) Owned(placement.ChainID) (token placement.Token, ok bool) { return 0, false }

// ReportLoad reports what an owned chain costs, in any unit.
func (w *Worker) ReportLoad(placement.ChainID, float64) error { return errors.ErrUnsupported }

// Node returns the worker's name as an owner, POOL:SESSION, or "" while it has no session.
func (w *Worker) Node() placement.NodeID { return "" }

// Promise returns until when, by Config.Awake, no other worker owns a chain unless Own returns, but
// not later than limit. It returns 0 if the worker does not own the chain under that token. It is for
// a service that cannot be told that its context has ended.
func (w *Worker) Promise(placement.ChainID, placement.Token, time.Duration) time.Duration { return 0 }
