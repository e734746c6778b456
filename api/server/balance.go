package server

import (
	"cmp"
	"context"
	"fmt"
	"math"
	"runtime/debug"
	"sync"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/findings"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// To count the copies below the floor takes time in proportion to all copies, and calls the user's scorer. So it
// is done only on demand, and by one goroutine at a time.
const (
	// countFresh is how long a count of the same state is used again. Time and a Go scorer change without the state.
	countFresh = 3 * time.Second
	// Counts take at most 1/countShare of the time. They may borrow countCredit of their rest, so in a small
	// cluster each change shows at once.
	countShare  = 20
	countCredit = 2 * time.Second
	// A status waits until a count has run for countWait. With more than countWaitChains chains, it does not wait.
	countWait       = 200 * time.Millisecond
	countWaitChains = 10_000
)

// floorCount is the result of one count. It does not change once it is complete.
type floorCount struct {
	state   countedState
	began   time.Time
	done    chan struct{}
	balance api.Balance
	copies  map[placement.ChainID][]api.LowCopy
}

// countedState identifies what was counted.
type countedState struct {
	index  uint64
	scorer uint64 // 0 = no code of users
}

// floorCounter has the last count, and the one that is running.
type floorCounter struct {
	ctx    context.Context // ends when the server is closed
	cancel context.CancelFunc

	mu            sync.Mutex
	last, running *floorCount
	rested        time.Time // when the counts so far have had their rest
}

// Close ends the work that requests have left running, and waits for it. A call of a scorer that hangs is left
// behind once it has run for two seconds.
func (s *Server) Close() {
	k := &s.counter
	k.cancel()
	k.mu.Lock()
	running := k.running
	k.mu.Unlock()
	if running != nil {
		<-running.done
	}
}

// lastCount returns the last count, or nil. If that is outdated, it also returns the one that is running, which it
// starts unless counts must rest.
func (s *Server) lastCount(v *fsm.View) (last, running *floorCount) {
	state := countedState{index: v.Index}
	if watch := s.cfg.Decider.DecideInput(v).Watch; watch != nil {
		state.scorer = watch.Install + 1
	}
	k := &s.counter
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.last != nil && k.last.state == state && time.Since(k.last.began) < countFresh {
		return k.last, nil
	}
	if k.running == nil && time.Until(k.rested) <= countCredit && k.ctx.Err() == nil {
		k.running = &floorCount{state: state, began: time.Now(), done: make(chan struct{})}
		go s.count(v, k.running)
	}
	return k.last, k.running
}

// awaitCount returns a count of v if it can be had within patience, and else the last one, which may be nil.
// A count that has run for longer than patience is not waited for.
func (s *Server) awaitCount(ctx context.Context, v *fsm.View, patience time.Duration) (last *floorCount) {
	ctx, cancel := context.WithTimeout(ctx, patience)
	defer cancel()
	for range 2 { // the first may be a count of an earlier state
		var running *floorCount
		last, running = s.lastCount(v)
		if running == nil {
			return last
		}
		select {
		case <-running.done:
			last = running
		case <-time.After(patience - time.Since(running.began)):
			return last
		case <-ctx.Done():
			return last
		}
	}
	return last
}

// count completes c, and makes it the last count.
func (s *Server) count(v *fsm.View, c *floorCount) {
	k := &s.counter
	now := s.now(v)
	hung := false
	s.withScorer(k.ctx, v, func(in scheduler.Input) {
		defer func() { // like a handler's, because any request may start this
			if value := recover(); value != nil {
				c.giveUp("the count has failed; see the node's log")
				s.cfg.OnError(fmt.Errorf("count the copies below the floor: panic: %v\n%s", value, debug.Stack()))
			}
		}()
		hung = in.Watch != nil && in.Watch.Paused != ""
		if hung { // the scores of the stand-in are not those of the user's scorer
			c.giveUp("the scorer is late: " + in.Watch.Paused)
			return
		}
		if in.Watch != nil {
			in.Watch.Paused = s.scorerReport().Paused
			stop := context.AfterFunc(k.ctx, func() { in.Watch.Abandon() }) // sooner than the guard would
			defer stop()
		}
		c.fill(k.ctx, in)
	})
	c.balance.InCooldown = countCooling(v, now)
	c.balance.CountedAt = api.ClusterTime(now)

	rest := time.Since(c.began)
	if !hung || rest >= scorerTime { // after a call that hangs, the guard decides when to try again
		rest *= countShare
	}
	k.mu.Lock()
	defer k.mu.Unlock()
	if k.rested.Before(c.began) {
		k.rested = c.began
	}
	k.rested = k.rested.Add(rest)
	k.last, k.running = c, nil
	close(c.done)
}

// fill counts the copies below the floor.
func (c *floorCount) fill(ctx context.Context, in scheduler.Input) {
	b := &c.balance
	b.WaitFor = map[string]int{}
	c.copies = map[placement.ChainID][]api.LowCopy{}
	scheduler.BelowFloor(in, func(found scoring.LowCopy) bool {
		low := api.LowCopy{
			Chain: string(found.Chain), Node: string(found.Node), WaitsFor: found.Waits,
			Score: found.Score.Float(), Floor: found.Floor.Float(),
		}
		c.copies[found.Chain] = append(c.copies[found.Chain], low)
		b.BelowFloor++
		b.WaitFor[low.WaitsFor]++
		if b.Lowest == nil || low.Score < b.Lowest.Score {
			b.Lowest = new(low)
		}
		return ctx.Err() == nil
	})
	if f := scoring.Find(in.Watch.Faults(), scoring.FaultPanic); f != nil {
		c.giveUp("the scorer's " + f.Example)
	}
	if ctx.Err() != nil {
		c.giveUp("the node is stopping")
	}
}

// giveUp drops what was counted so far.
func (c *floorCount) giveUp(why string) {
	c.balance = api.Balance{Unknown: why}
	c.copies = nil
}

func countCooling(v *fsm.View, now placement.Time) (n int) {
	v.Chains.Ascend("", func(_ placement.ChainID, c *placement.Chain) bool {
		if now < v.CoolingUntil(c) {
			n++
		}
		return true
	})
	return n
}

// balance returns [api.ClusterStatus.Balance], which the caller must not change.
func (s *Server) balance(ctx context.Context, v *fsm.View) *api.Balance {
	if v.Chains.Len() == 0 {
		return nil
	}
	patience := countWait
	if v.Chains.Len() > countWaitChains {
		patience = 0
	}
	c := s.awaitCount(ctx, v, patience)
	switch {
	case c == nil:
		return &api.Balance{Unknown: findings.NotCounted}
	case c.balance.BelowFloor == 0 && c.balance.InCooldown == 0 && c.balance.Unknown == "":
		return nil
	}
	return &c.balance
}

// knownCount returns a count that has succeeded. Unlike a status, it waits for a slow count.
func (s *Server) knownCount(ctx context.Context, v *fsm.View) (*floorCount, error) {
	c := cmp.Or(s.awaitCount(ctx, v, 2*scorerTime), &floorCount{balance: api.Balance{Unknown: findings.NotCounted}})
	if why := c.balance.Unknown; why != "" {
		return nil, api.NewProblem(api.NotReady, "which copies are below the floor is not known: %s", why)
	}
	return c, nil
}

// balanceCollector exports what the rebalancer leaves alone.
type balanceCollector struct {
	low, lowest, floor, cooling *prometheus.Desc
	server                      *Server
}

func newBalanceCollector(s *Server) *balanceCollector {
	return &balanceCollector{
		low: prometheus.NewDesc("holdfast_copies_below_floor",
			"Copies that score below the floor, by what they wait for. NaN if they could not be counted.",
			[]string{"waits_for"}, nil),
		lowest: prometheus.NewDesc("holdfast_below_floor_lowest_score",
			"Lowest score of a copy below the floor. NaN if there is none.", nil, nil),
		floor: prometheus.NewDesc("holdfast_score_floor",
			"The setting score_floor. A chain may have a floor of its own.", nil, nil),
		cooling: prometheus.NewDesc("holdfast_chains_in_cooldown",
			"Chains that the rebalancer leaves alone, because they have moved lately.", nil, nil),
		server: s,
	}
}

// Describe implements prometheus.Collector.
func (c *balanceCollector) Describe(out chan<- *prometheus.Desc) {
	out <- c.low
	out <- c.lowest
	out <- c.floor
	out <- c.cooling
}

// Collect implements prometheus.Collector.
func (c *balanceCollector) Collect(out chan<- prometheus.Metric) {
	gauge := func(desc *prometheus.Desc, value float64, known bool, labels ...string) {
		if !known {
			value = math.NaN()
		}
		out <- prometheus.MustNewConstMetric(desc, prometheus.GaugeValue, value, labels...)
	}
	v := c.server.cfg.State.View()
	b := cmp.Or(c.server.balance(context.Background(), v), &api.Balance{})
	for _, w := range findings.Waits() {
		gauge(c.low, float64(b.WaitFor[w.Name]), b.Unknown == "", w.Name)
	}
	gauge(c.lowest, cmp.Or(b.Lowest, &api.LowCopy{}).Score, b.Lowest != nil)
	gauge(c.floor, v.Config.ScoreFloor, true)
	gauge(c.cooling, float64(b.InCooldown), b.Unknown != findings.NotCounted)
}
