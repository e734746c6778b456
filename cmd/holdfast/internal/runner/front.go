package runner

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"maps"
	"math"
	"net"
	"net/http"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cmd/holdfast/internal/relay"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/sleep"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	loadEvery  = time.Second
	loadWindow = 10 // the load is a moving average of about that many counts
	// closeTimeout is for the last bytes of answers, when all processes have ended.
	closeTimeout = 2 * time.Second
)

// owner is the part of a worker that concerns requests.
type owner interface {
	Owned(chain placement.ChainID) (token placement.Token, ok bool)
	ReportLoad(chain placement.ChainID, load float64) error
}

// front takes the requests for all chains, and passes each one to the process of its chain.
type front struct {
	owner        owner
	log          *journal
	startTimeout time.Duration
	idle         time.Duration
	warnKept     sync.Once

	mu    sync.RWMutex
	gates map[placement.ChainID]*gate
}

func newFront(cfg Config, owner owner, log *journal) *front {
	return &front{
		owner: owner, log: log, startTimeout: cfg.StartTimeout, idle: cfg.Idle,
		gates: map[placement.ChainID]*gate{},
	}
}

// add opens a gate for an ownership. used is the last use of its chain, or zero.
func (f *front) add(o holder.Ownership, used time.Time) *gate {
	if used.IsZero() {
		used = time.Now()
	}
	g := &gate{
		Ownership: o, used: used, open: map[*exchange]struct{}{},
		changed: make(chan struct{}), wanted: make(chan struct{}, 1),
	}
	if o.Key != "" {
		g.idle = f.idle
	} else if f.idle > 0 {
		f.warnKept.Do(func() {
			f.log.printf("warning: --idle has no effect on %s and other chains that are not on demand; "+
				`"holdfast pool create --on-demand" makes a pool with such chains`, o.Chain)
		})
	}
	f.mu.Lock()
	defer f.mu.Unlock()
	f.gates[o.Chain] = g
	return g
}

func (f *front) remove(g *gate) {
	g.close()
	f.mu.Lock()
	defer f.mu.Unlock()
	delete(f.gates, g.Chain) // the worker calls own for a chain only after the last call has returned
}

// serve takes requests, and reports them as load, until stop is called.
func (f *front) serve(listener net.Listener) (stop func()) {
	server := relay.NewServer(f, slog.New(handler{journal: f.log}))
	ctx, cancel := context.WithCancel(context.Background())
	var parts sync.WaitGroup
	parts.Go(func() { f.reportLoads(ctx) })
	parts.Go(func() {
		if err := server.Serve(listener); !errors.Is(err, http.ErrServerClosed) {
			f.log.printf("no longer taking requests: %v", err)
		}
	})
	return func() {
		closing, done := context.WithTimeout(ctx, closeTimeout)
		defer done()
		if server.Shutdown(closing) != nil {
			server.Close()
		}
		cancel()
		parts.Wait()
	}
}

// ServeHTTP implements [http.Handler]. It answers 421 or 503 only if nothing has reached a process.
func (f *front) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	chains := r.Header[api.HeaderChain]
	if len(chains) != 1 {
		relay.Error(w, r, http.StatusMisdirectedRequest,
			"the request needs one header "+api.HeaderChain+`; send it through "holdfast proxy"`)
		return
	}
	f.mu.RLock()
	g := f.gates[placement.ChainID(chains[0])]
	f.mu.RUnlock()
	if g == nil || !f.pass(g, w, r) {
		refuse(g, w, r)
	}
}

// pass passes a request through a gate. It returns false if it has neither read nor answered it.
func (f *front) pass(g *gate, w http.ResponseWriter, r *http.Request) bool {
	ctx, cut := context.WithCancel(r.Context())
	defer cut()
	x := g.enter(cut)
	defer g.leave(x)
	x.over = ctx.Done()
	r = r.WithContext(context.WithValue(ctx, exchangeKey{}, x))
	r.Body = io.NopCloser(r.Body) // a try without a connection must not close it
	if relay.IsGRPC(r) {
		x.sending.Store(true)
		r.Body = callBody{r.Body, x}
	}
	for {
		b := g.await(ctx)
		if token, ok := f.owner.Owned(g.Chain); b == nil || !ok || token != g.Token {
			return false
		}
		x.unsent = nil
		b.traffic.noteSent(x)
		b.relay.ServeHTTP(w, r)
		if x.unsent == nil {
			return true
		}
		if !errors.Is(x.unsent, errNotListening) {
			relay.Error(w, r, http.StatusServiceUnavailable, x.unsent.Error())
			return true
		}
	}
}

// reportLoads reports the requests per second of each chain, until ctx ends.
func (f *front) reportLoads(ctx context.Context) {
	rates := map[*gate]float64{}
	for last := time.Now(); sleep.For(ctx, loadEvery) == nil; {
		seconds := time.Since(last).Seconds()
		last = time.Now()
		f.mu.RLock()
		gates := slices.Collect(maps.Values(f.gates))
		f.mu.RUnlock()
		next := make(map[*gate]float64, len(gates))
		for _, g := range gates {
			rate := float64(g.takeCount()) / seconds
			if before, ok := rates[g]; ok { // a chain that has just come must not look light
				rate = before + (rate-before)/loadWindow
			}
			next[g] = rate
			_ = f.owner.ReportLoad(g.Chain, math.Round(rate*100)/100) // any rate is in range
		}
		rates = next
	}
}
