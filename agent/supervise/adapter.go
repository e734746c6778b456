package supervise

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/cluster/wait"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/pauses"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Causes for which a step fails without a result of the program.
var (
	errNotRunning = errors.New("the adapter is not running")
	errReplaced   = errors.New("another process of the adapter has begun to ask")
	errNoFeature  = errors.New("the adapter no longer announces the feature that the step needs")
	errNoLease    = errors.New("clients are not let in, because the lease is ending")
)

// Adapter is a [holder.Adapter] that passes each step on to a program
// (docs/reference/protocols.md#adapter). Its methods are safe for concurrent use.
type Adapter struct {
	watch
	log      *slog.Logger
	pauses   *pauses.Watch // of the agent
	copies   map[holder.Replica]*replica
	held     []holder.Replica // in the last request
	features holder.Features  // in the last request
	free     *uint64          // bytes, in the last request
	errors   []string         // in the last request
	numbered uint64           // the number of the last step
	asked    time.Duration    // when the last request arrived
}

// replica is what is known of a copy for which Do was called.
type replica struct {
	step    *step         // the newest one; nil = none for the process that asks
	sent    uint64        // number of the last step that was sent
	busy    time.Duration // when the oldest step without a result was sent, if working
	working bool
	address string

	led  placement.Token // of the last step as a primary that was sent
	dead placement.Token // under which it led until all processes of the program ended

	// These describe the claim of a copy that may be serving.
	claim   *claim // nil = it is not
	key     api.OwnedChain
	served  uint64        // number of the last step with Serve that was sent
	stopped time.Duration // when a step without Serve first followed it; 0 = none has
}

// step is one call of Do.
type step struct {
	holder.Step
	number   uint64
	deadline time.Time   // of the call; zero = none
	done     chan result // size 1; nil once it has a result
}

type result struct {
	state holder.CopyState
	err   error
}

// NewAdapter returns an adapter without a program. Call Run, and give it to a [Runner]. cfg.Lease is required.
func NewAdapter(cfg DeskConfig, log *slog.Logger) *Adapter {
	// A program may outlive its agent. It would take a number that it knows for a step that it has done.
	first := uint64(time.Now().UnixMicro())
	return &Adapter{
		watch:    newWatch(cfg),
		log:      log,
		pauses:   pauses.NewWatch(cfg.Awake, pauses.GraceMax),
		copies:   map[holder.Replica]*replica{},
		numbered: first,
	}
}

// Held implements [holder.Adapter]. It waits for the first request of the program.
func (a *Adapter) Held(ctx context.Context) ([]holder.Replica, error) {
	for {
		a.mu.Lock()
		held, known, next := slices.Clone(a.held), a.hasAsked(), a.changed.Next()
		a.mu.Unlock()
		if known {
			return held, nil
		}
		select {
		case <-next:
		case <-ctx.Done():
			return nil, fmt.Errorf("the adapter has not asked for its steps: %w", ctx.Err())
		}
	}
}

// Features implements [holder.FeaturedAdapter].
func (a *Adapter) Features() holder.Features {
	a.mu.Lock()
	defer a.mu.Unlock()
	return a.features
}

// FreeBytes returns the free space that the program has last reported for its volume; see [holder.Adapter].
func (a *Adapter) FreeBytes() (bytes uint64, known bool) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if a.free == nil {
		return 0, false
	}
	return *a.free, true
}

// Do implements [holder.Adapter]. It waits until the program reports the result. If all processes of the
// program have ended since a copy led under a token, it is sealed for all steps with that token.
func (a *Adapter) Do(ctx context.Context, s holder.Step) (holder.CopyState, error) {
	done := make(chan result, 1)
	next := &step{Step: s, done: done}
	next.deadline, _ = ctx.Deadline()
	a.begin(next)
	select {
	case r := <-done:
		return r.state, r.err
	case <-ctx.Done():
		a.abandon(next)
		return holder.CopyState{}, fmt.Errorf("the adapter has not finished the step: %w", ctx.Err())
	}
}

// begin makes s the newest step of its copy, or gives it its result at once.
func (a *Adapter) begin(s *step) {
	a.mu.Lock()
	defer a.mu.Unlock()
	c := a.copies[s.Replica]
	if c == nil {
		c = new(replica)
		a.copies[s.Replica] = c
	}
	switch {
	case c.died(s):
	case !a.hasAsked():
		s.finish(result{err: errNotRunning})
	case s.Role == holder.RoleStopped && !a.features.Stop, s.Aside != "" && !a.features.SetsAside():
		s.finish(result{err: errNoFeature})
	case c.claim != nil && c.claim.by != a.asking: // only the kill proves that the other process has stopped
		s.finish(result{err: errReplaced})
	default:
		if s.Serve {
			c.stopped = 0
		} else if c.claim != nil && c.stopped == 0 {
			c.stopped = a.cfg.Awake()
		}
		a.numbered++
		s.number, c.step = a.numbered, s
		a.changed.Notify()
	}
}

// abandon withdraws a step that was not sent, unless it stops a copy that may be serving.
func (a *Adapter) abandon(s *step) {
	a.mu.Lock()
	defer a.mu.Unlock()
	if c := a.copies[s.Replica]; c != nil && c.step == s && c.sent < s.number && c.stopped == 0 {
		c.step = nil
	}
}

// finish gives the step its result, unless it has one. s may be nil.
func (s *step) finish(r result) {
	if s != nil && s.done != nil {
		s.done <- r
		s.done = nil
	}
}

// died finishes a step of a primary whose server has ended, and reports whether s is one. The node can give
// the chain back at once then, and need not wait for a new server. s may be nil.
func (c *replica) died(s *step) bool {
	if s == nil || s.Role != holder.RolePrimary || s.Token > c.dead {
		return false
	}
	s.finish(result{state: holder.CopyState{Role: holder.RoleSealed, Address: c.address}})
	return true
}

// replace lets another process ask, or none. All open steps fail, and are never sent again.
func (a *Adapter) replace(by *process, cause error) {
	a.setAsking(by)
	for _, c := range a.copies {
		c.step.finish(result{err: cause})
		c.step, c.working = nil, false
	}
	a.changed.Notify()
}

// Started says that a program is being started, which will ask soon.
func (a *Adapter) Started() {
	a.mu.Lock()
	defer a.mu.Unlock()
	a.replace(new(process), errNotRunning)
}

// Down reports whether no program asks for its steps: it is starting, has ended, or hangs.
func (a *Adapter) Down() bool { return a.down() }

// Ended says that no process of the program is left, and returns how many copies may have been serving.
func (a *Adapter) Ended() (chains int) {
	a.mu.Lock()
	defer a.mu.Unlock()
	chains = len(a.claims.open)
	for _, c := range a.copies {
		a.release(c)
		c.dead = c.led
		c.died(c.step)
	}
	a.replace(nil, errNotRunning)
	return chains
}

// Lost says that the program has ended, but that some of its processes may live on. They get no more
// steps. Lost returns when all promises for them are over.
func (a *Adapter) Lost(ctx context.Context) {
	a.mu.Lock()
	a.replace(nil, errNotRunning)
	var until time.Duration
	for _, c := range a.claims.open {
		until = max(until, c.until)
	}
	a.mu.Unlock()
	if wait.Sleep(ctx, until-a.cfg.Awake()) {
		a.Ended()
	}
}

// Run notes when the agent was paused, until ctx ends. A lock-out then gets more time, and a kill is logged with
// its cause.
func (a *Adapter) Run(ctx context.Context) {
	var watching sync.WaitGroup
	defer watching.Wait()
	watching.Go(func() { a.pauses.Run(ctx) })
	for wait.Sleep(ctx, pauseMin/4) {
		a.mu.Lock()
		a.claims.tick(a.cfg.Awake())
		a.mu.Unlock()
	}
}

// promise returns until when the node certainly owns a chain, but no more than one lease after from.
func (a *Adapter) promise(key api.OwnedChain, from time.Duration) time.Duration {
	return a.cfg.Promise(placement.ChainID(key.Chain), key.Token, from+a.cfg.Lease())
}

// mayServe reports whether the newest step of c, which has Serve, may be sent. If so, c has a claim.
func (a *Adapter) mayServe(c *replica, now time.Duration) bool {
	key := api.OwnedChain{Chain: string(c.step.Chain), Token: c.step.Token}
	until := a.promise(key, now)
	if until-a.margin() <= now {
		return false
	}
	if c.claim == nil || c.key != key {
		a.release(c)
		c.key, c.claim = key, &claim{by: a.asking}
		a.claims.open[key] = c.claim
	}
	c.claim.until, c.served = max(c.claim.until, until), c.step.number
	return true
}

// extend gets longer promises for the copies that may be serving, because the program asks. A copy that
// was told to stop has one lease for that.
func (a *Adapter) extend(now time.Duration) {
	a.asking.until = now + validMax
	for _, c := range a.copies {
		if c.claim == nil || c.claim.by != a.asking {
			continue
		}
		from := now
		if c.stopped != 0 {
			from = c.stopped
		}
		c.claim.until = max(c.claim.until, a.promise(c.key, from))
	}
	a.arm()
}

// release records that a copy is not serving. The caller sets the alarm.
func (a *Adapter) release(c *replica) {
	if c.claim != nil {
		delete(a.claims.open, c.key)
	}
	c.claim, c.stopped = nil, 0
}

// overdue implements client.
func (a *Adapter) overdue() (why string, chains int) {
	return a.blame(func(first *claim) string {
		for _, c := range a.copies {
			if c.claim == first && a.asked > first.until-2*a.margin() {
				return fmt.Sprintf("its copy of chain %s may be serving, and no step has stopped it", c.key.Chain)
			}
		}
		return "it has copies that may be serving, and has stopped asking for its steps"
	})
}
