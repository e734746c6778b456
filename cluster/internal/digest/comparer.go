package digest

import (
	"cmp"
	"context"
	"sync"
	"sync/atomic"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/cluster/consensus"
	"github.com/holdfast-cluster/holdfast/cluster/metrics"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/transport"
)

// Config is what a Comparer needs from its node. All fields are required.
type Config struct {
	Consensus *consensus.Runtime
	Caller    *transport.Caller
	// LeaderTime returns the current cluster time, or Never if this node does not lead.
	LeaderTime func() placement.Time
	Metrics    *metrics.Metrics
	Logger     hclog.Logger
}

// Comparer compares the servers' replicated states while this node leads, and answers the leader's
// requests for this node's digest.
type Comparer struct {
	cfg    Config
	hasher stateHasher

	lastDigestIndex atomic.Uint64 // index of the last digest that this node gave
	newResult       chan struct{} // size 1: there is a new result

	result             atomic.Pointer[Result]
	mu                 sync.Mutex // held while the result changes
	differenceLoggedAt time.Time  // when a difference was last logged
}

// New returns a Comparer that knows no result. It starts nothing.
func New(cfg Config) *Comparer {
	m, none := cfg.Metrics, metrics.New()
	cfg.Metrics = &metrics.Metrics{
		StateComparisons:  cmp.Or(m.StateComparisons, none.StateComparisons),
		StateDiffers:      cmp.Or(m.StateDiffers, none.StateDiffers),
		ReplicasDiffering: cmp.Or(m.ReplicasDiffering, none.ReplicasDiffering),
	}
	c := &Comparer{
		cfg: cfg, hasher: stateHasher{view: cfg.Consensus.View, hashView: hexDigest}, newResult: make(chan struct{}, 1),
	}
	c.result.Store(new(Result))
	return c
}

// Result returns the last result that this node has learned. It never blocks.
func (c *Comparer) Result() Result { return *c.result.Load() }

// BeforeApply must be called before each entry is applied.
func (c *Comparer) BeforeApply() { c.hasher.beforeApply() }

// AnswerKeep handles the first call of a comparison: it starts to retain the view that will be hashed.
func (c *Comparer) AnswerKeep(_ context.Context, _ transport.Identity, q KeepRequest) (KeepAnswer, error) {
	c.hasher.keepView(q.Until)
	return KeepAnswer{Known: c.Result()}, nil
}

// AnswerSum handles the second call of a comparison: it returns the digest of the state at an index.
func (c *Comparer) AnswerSum(ctx context.Context, _ transport.Identity, q SumRequest) (SumAnswer, error) {
	a, err := c.hasher.digestAt(ctx, q.Index)
	a.Instance = c.cfg.Consensus.Instance()
	if a.Digest != "" {
		c.lastDigestIndex.Store(q.Index)
		c.cfg.Metrics.StateComparisons.Add(1)
	}
	return a, err
}

// logDifferenceEvery is how often a node repeats in its log that states differ.
const logDifferenceEvery = 10 * time.Minute

// AnswerTell handles the third call of a comparison: it stores and logs the result. It ignores the result
// of a replaced leader.
func (c *Comparer) AnswerTell(_ context.Context, _ transport.Identity, r Result) (struct{}, error) {
	c.mu.Lock()
	defer c.mu.Unlock()
	before := c.result.Load()
	if r.Term < before.Term {
		return struct{}{}, nil
	}
	c.result.Store(&r)
	chans.Signal(c.newResult)

	own, message := 0.0, "the states of servers differ"
	if containsServer(Server{Instance: c.cfg.Consensus.Instance()})(r.Differ) {
		own, message = 1, "the state of this node differs from that of the majority"
	}
	c.cfg.Metrics.StateDiffers.Set(own)
	c.cfg.Metrics.ReplicasDiffering.Set(float64(len(r.Suspects())))
	switch found := r.describeDifferences(); {
	case found != "" && (found != before.describeDifferences() || time.Since(c.differenceLoggedAt) >= logDifferenceEvery):
		c.differenceLoggedAt = time.Now()
		c.cfg.Logger.Error("replicas differ: "+message, "finding", found, "index", r.Index, "advice", r.Advice())
	case found == "" && before.describeDifferences() != "":
		c.cfg.Logger.Info("replicas agree again", "index", r.Index, "compared", r.Compared)
	}
	return struct{}{}, nil
}
