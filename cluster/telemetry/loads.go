package telemetry

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"github.com/hashicorp/go-hclog"

	"github.com/holdfast-cluster/holdfast/internal/smooth"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Times and limits of [Loads].
const (
	// LoadHalfLife is the time after which a reported load has lost half of its weight. It is
	// longer than that of a node's own load, because a burst is no reason to move a chain.
	LoadHalfLife = smooth.LoadHalfLife
	// LoadSendEvery is the time between two messages to the leader.
	LoadSendEvery      = smooth.LoadSendEvery
	loadMaxAge         = 5 * time.Minute // a chain is forgotten after this long without a report
	loadsPerMessageMax = 4096            // chains per message
)

// LoadsConfig is what [Loads] needs. All fields are required.
type LoadsConfig struct {
	// Send sends loads, in thousandths, to the leader and returns its term.
	Send func(ctx context.Context, loads map[placement.ChainID]int64) (term uint64, err error)
	// Term returns the newest raft term that this node knows.
	Term func() uint64
	// Committed returns the committed load of a chain. The moving average starts from that value, so that a new
	// owner's first reading changes little.
	Committed func(placement.ChainID) (placement.Load, bool)
	Monotonic func() time.Duration
	Logger    hclog.Logger
}

// Loads smooths the loads that this node's services report for their chains, and sends to the
// leader what has changed. A new leader gets all of them.
type Loads struct {
	cfg  LoadsConfig
	wake chan struct{} // size 1: wakes Run when a chain is first reported

	mu     sync.Mutex
	chains map[placement.ChainID]*smooth.Load
}

// NewLoads returns an empty Loads. It starts nothing.
func NewLoads(cfg LoadsConfig) *Loads {
	return &Loads{cfg: cfg, wake: make(chan struct{}, 1), chains: map[placement.ChainID]*smooth.Load{}}
}

// Report adds a measurement of what a chain costs on this node. It returns an error if load is
// not a number from 0 to 10^12.
func (l *Loads) Report(chain placement.ChainID, load float64) error {
	if _, ok := placement.LoadOf(load); !ok {
		return fmt.Errorf("load: %v is not a number from 0 to 10^12", load)
	}
	now := l.cfg.Monotonic()
	l.mu.Lock()
	defer l.mu.Unlock()
	c := l.chains[chain]
	if c == nil {
		first := load
		if known, ok := l.cfg.Committed(chain); ok {
			first = float64(known.Value) / 1000
		}
		c = smooth.NewLoad(first, now)
		l.chains[chain] = c
		chans.Signal(l.wake)
	}
	if c.Age(now) >= LoadHalfLife {
		if known, ok := l.cfg.Committed(chain); ok && known.Owner != "" {
			c.Resume(float64(known.Value)/1000, load)
		}
	}
	c.Add(load, now)
	return nil
}

// Run sends loads until ctx ends. While there are no loads, it sleeps.
func (l *Loads) Run(ctx context.Context) error {
	term := uint64(0)
	for {
		select {
		case <-ctx.Done():
			return nil
		case <-l.wake:
		}
		ticker := time.NewTicker(LoadSendEvery)
		for l.chainCount() > 0 && ctx.Err() == nil {
			select {
			case <-ctx.Done():
			case <-ticker.C:
				term = l.send(ctx, term)
			}
		}
		ticker.Stop()
	}
}

func (l *Loads) chainCount() int {
	l.mu.Lock()
	defer l.mu.Unlock()
	return len(l.chains)
}

// send sends the changed loads to the leader, or all loads if the leader is new. It takes the term in which the
// earlier loads were sent, and returns the term to pass to the next call.
func (l *Loads) send(ctx context.Context, known uint64) (term uint64) {
	if l.cfg.Term() > known {
		l.markAllUnsent()
	}
	for {
		part := l.unsentLoads()
		if len(part) == 0 {
			return known
		}
		asking, cancel := context.WithTimeout(ctx, LoadSendEvery)
		term, err := l.cfg.Send(asking, part)
		cancel()
		if err != nil {
			l.cfg.Logger.Debug("cannot send loads to the leader yet", "chains", len(part), "error", err)
			return known
		}
		if term != known {
			l.markAllUnsent()
			known = term
		}
		l.markSent(part)
	}
}

// unsentLoads returns the loads that the leader does not know, at most a full message. It forgets
// chains that are no longer reported.
func (l *Loads) unsentLoads() map[placement.ChainID]int64 {
	now := l.cfg.Monotonic()
	l.mu.Lock()
	defer l.mu.Unlock()
	maps.DeleteFunc(l.chains, func(_ placement.ChainID, c *smooth.Load) bool { return c.Age(now) > loadMaxAge })
	part := map[placement.ChainID]int64{}
	for _, id := range slices.Sorted(maps.Keys(l.chains)) {
		if load, due := l.chains[id].Due(now); due {
			part[id] = load
		}
		if len(part) == loadsPerMessageMax {
			break
		}
	}
	return part
}

// markAllUnsent marks all loads as unsent, because a new leader has not received them.
func (l *Loads) markAllUnsent() {
	l.mu.Lock()
	defer l.mu.Unlock()
	for _, c := range l.chains {
		c.Resend()
	}
}

func (l *Loads) markSent(part map[placement.ChainID]int64) {
	now := l.cfg.Monotonic()
	l.mu.Lock()
	defer l.mu.Unlock()
	for id, load := range part {
		if c := l.chains[id]; c != nil {
			c.Sent(load, now)
		}
	}
}
