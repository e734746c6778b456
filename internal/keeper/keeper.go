package keeper

import (
	"context"
	"errors"
	"fmt"
	"sync"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/leasectx"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

// ErrIdle is what Own returns when nobody uses its chain.
var ErrIdle = errors.New("the chain is idle")

// ErrLapsed is what Own returns when it has stopped because its last promise ran out.
var ErrLapsed = errors.New("the lease was not renewed in time")

// ErrUnasked is the failure of a call of Own that returns nil although it still owns its chain.
var ErrUnasked = errors.New("the service gave the chain back unasked, with no error")

// Attempt is the error of a service that knows whether its work for a chain on demand has ever been up, as one
// does that waits for a process to listen. Other services are judged by how long they have run.
type Attempt struct {
	Err    error
	Worked bool
	Lasted time.Duration
}

// Error implements error.
func (a *Attempt) Error() string { return a.Err.Error() }

// Unwrap returns Err.
func (a *Attempt) Unwrap() error { return a.Err }

// Config describes a Keeper. Session, Own, Clock and Logger are required.
type Config struct {
	Session Session
	Own     holder.Own
	Clock   *awake.Watch
	Logger  interface{ Warn(msg string, args ...any) }
	// Grace is how long a chain waits for a call of Own whose context has ended. Then it is given back,
	// although the call has not returned.
	Grace time.Duration
	// Linger says that callers send requests to the service, and need time to learn that it stops.
	Linger bool
	// StopTimeout returns how long the service has to yield when the process stops. nil means
	// [DefaultStopTimeout].
	StopTimeout func() time.Duration
}

// Keeper runs the service for what one process owns.
type Keeper struct {
	cfg     Config
	left    chan struct{} // closed when an answer says so
	stopped chan struct{} // closed when Stop has returned
	aborted chan struct{} // closed by Abort
	quiet   chan struct{} // closed when no call of Own runs after Abort

	mu     sync.RWMutex
	lease  time.Duration               // until when calls may begin
	end    time.Duration               // until when they may go on
	listed map[placement.ChainID]*pair // by the session, also if they were given back
	calls  map[placement.ChainID]*pair // for which Own has not returned
	over   map[*pair]time.Duration     // those of calls whose context has ended, and when
	waits  map[*pair]struct{}          // those of listed for which Own has yet to be called
	timed  map[*pair]struct{}          // those with a deadline
	// forgotten is the largest token that has left the list. Tokens come from one counter, so a new pair
	// without a larger one may have been used before.
	forgotten placement.Token
	timer     *time.Timer
	alarm     time.Duration // when the timer fires
	stopping  bool
	unhealthy bool
	hangs     bool // the service is unhealthy, and a call has not yielded in time since
}

// pair is one ownership: a chain and a token.
type pair struct {
	Grant
	cancel   context.CancelFunc // nil until Own is called
	yield    chan struct{}
	live     bool // Own runs, and its context has not ended
	asked    bool // to yield
	stopped  bool // it was asked by Stop first
	lapsed   bool // its context has ended with the lease, before it was asked
	released bool
	deadline time.Duration // of the wait for a start, for the yield, or for the return of Own
	promised time.Duration // see Keeper.Promise
	extended time.Duration // see Keeper.Extend
}

// New returns a keeper. It starts nothing.
func New(cfg Config) *Keeper {
	return &Keeper{
		cfg: cfg, alarm: Forever,
		left: make(chan struct{}), stopped: make(chan struct{}), aborted: make(chan struct{}), quiet: make(chan struct{}),
		listed: map[placement.ChainID]*pair{}, calls: map[placement.ChainID]*pair{},
		over: map[*pair]time.Duration{}, waits: map[*pair]struct{}{}, timed: map[*pair]struct{}{},
	}
}

// Run acts on the answers of the session until ctx ends or the session fails. Then it ends the contexts
// of all calls, and waits for them for a moment.
func (k *Keeper) Run(ctx context.Context) error {
	defer k.awaitCalls()
	defer k.Abort()
	defer k.cfg.Clock.Listen(k.onTimer)()
	for {
		answer, err := k.cfg.Session.Next(ctx)
		if ctx.Err() != nil {
			return nil
		}
		if err != nil {
			return err
		}
		k.apply(&answer)
	}
}

// Owned returns the token with which the process owns a chain now. It is fast enough to be called for
// each request.
func (k *Keeper) Owned(chain placement.ChainID) (token placement.Token, ok bool) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	if p := k.owned(chain); p != nil {
		return p.Token, true
	}
	return 0, false
}

// Holdings returns how many chains the process owns now, and what is left of its lease.
func (k *Keeper) Holdings() (chains int, lease time.Duration) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	now := k.now()
	for _, p := range k.calls {
		if p.live && now < k.endOf(p) {
			chains++
		}
	}
	return chains, max(k.lease-now, 0)
}

// owned reads the clock itself, because the timer is late after a pause of the process.
func (k *Keeper) owned(chain placement.ChainID) *pair {
	if p := k.calls[chain]; p != nil && p.live && k.now() < k.endOf(p) {
		return p
	}
	return nil
}

// Promise returns until when the process certainly owns a chain under a token, but not later than limit.
// It returns 0 if the process does not own it. Until then, the keeper does not give the chain back,
// unless Own returns.
//
// A service in another process cannot be told that its context has ended. It gets promises instead, and
// stops when the last one is over.
func (k *Keeper) Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration {
	k.mu.Lock()
	defer k.mu.Unlock()
	p := k.owned(chain)
	if p == nil || p.Token != token {
		return 0
	}
	until := min(limit, k.endOf(p))
	if p.asked {
		until = min(until, p.deadline)
	}
	p.promised = max(p.promised, until)
	return until
}

// Extend lets the call of Own for a chain and token go on until then, even if the lease of the process ends
// before (docs/internals/rules.md#r11). It does nothing unless the process owns the chain now.
func (k *Keeper) Extend(chain placement.ChainID, token placement.Token, until time.Duration) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if p := k.owned(chain); p != nil && p.Token == token {
		p.extended = max(p.extended, until)
	}
}

// endOf returns until when a call may go on.
func (k *Keeper) endOf(p *pair) time.Duration { return max(k.end, p.extended) }

// Stuck returns how many calls of Own have not returned, although their context ended a second ago.
func (k *Keeper) Stuck() (calls int) {
	k.mu.RLock()
	defer k.mu.RUnlock()
	now := k.now()
	for _, ended := range k.over {
		if now-ended >= endTimeout {
			calls++
		}
	}
	return calls
}

// Busy reports whether a call of Own runs whose chain has not been given back.
func (k *Keeper) Busy() bool {
	k.mu.RLock()
	defer k.mu.RUnlock()
	for _, p := range k.calls {
		if !p.released {
			return true
		}
	}
	return false
}

func (k *Keeper) now() time.Duration { return k.cfg.Clock.Now() }

// apply does what an answer asks for.
func (k *Keeper) apply(a *Answer) {
	k.mu.Lock()
	defer k.mu.Unlock()
	if chans.Closed(k.aborted) {
		return
	}
	if a.Ended {
		k.forgetSession()
	}
	k.checkLease(k.now()) // a late renewal must not revive what Owned has denied
	k.lease = max(k.lease, a.Until)
	if k.end = max(k.end, k.lease); a.Continue {
		k.end = Forever
	}
	k.setHealth(a.Unhealthy)
	forgotten := k.forgotten
	k.forgetGone(a)
	for _, g := range a.Owned {
		p := k.listed[g.Chain]
		if p == nil || p.Token != g.Token {
			k.forget(p)
			p = k.list(g, a.LeaseWait)
		}
		switch {
		case p.live && g.Yield:
			k.ask(p, a.YieldTimeout)
		case p.cancel == nil && (g.Yield || k.stopping || g.Token <= forgotten):
			r := Release{}
			if g.Key != "" && g.Token > forgotten { // it has never been started
				r.Worked = new(false)
			}
			k.release(p, r)
		}
	}
	for p := range k.waits {
		k.tryStart(p)
	}
	if a.Left && !chans.Closed(k.left) {
		close(k.left)
	}
}

// list adds a new pair, which waits for its start.
func (k *Keeper) list(g Grant, leaseWait time.Duration) *pair {
	p, now := &pair{Grant: g}, k.now()
	if p.deadline = now + leaseWait; now < k.lease {
		p.deadline = now + k.cfg.Grace // for an earlier call
	}
	k.listed[g.Chain], k.waits[p] = p, struct{}{}
	return p
}

// forgetGone forgets the pairs that an answer no longer lists.
func (k *Keeper) forgetGone(a *Answer) {
	for _, chain := range a.Gone {
		k.forget(k.listed[chain])
	}
	if !a.Complete {
		return
	}
	stays := make(map[placement.ChainID]bool, len(a.Owned))
	for _, g := range a.Owned {
		stays[g.Chain] = true
	}
	for chain, p := range k.listed {
		if !stays[chain] {
			k.forget(p)
		}
	}
}

// forget ends a pair that is no longer listed. The cluster may still wait for it
// (docs/internals/rules.md#w3), so it is given back, but only once Own has returned. p may be nil.
func (k *Keeper) forget(p *pair) {
	if p == nil {
		return
	}
	delete(k.listed, p.Chain)
	k.forgotten = max(k.forgotten, p.Token)
	if p.live {
		k.finish(p)
	} else if p.cancel == nil {
		k.release(p, Release{})
	}
}

// forgetSession ends all pairs. Nobody is left to whom they could be given back.
func (k *Keeper) forgetSession() {
	for _, p := range k.calls {
		p.released = true
	}
	for _, p := range k.listed {
		p.released = true
		k.forget(p)
	}
	k.lease, k.end, k.forgotten = 0, 0, 0
}

// tryStart calls Own for a pair that waits, if there is a lease and no earlier call for its chain. If it
// has waited long enough, another process gets the chance.
func (k *Keeper) tryStart(p *pair) {
	switch now := k.now(); {
	case now < k.lease && k.calls[p.Chain] == nil:
		k.start(p)
	case now >= p.deadline:
		k.releaseUnused(p, now)
	default:
		k.setDeadline(p, p.deadline)
	}
}

// releaseUnused gives back a pair that could not be started in time.
func (k *Keeper) releaseUnused(p *pair, now time.Duration) {
	if now >= k.lease {
		k.release(p, Release{Failed: true, Lapsed: true})
	} else {
		k.release(p, Release{Failed: true, Error: "the service has not stopped its earlier work for the chain"})
	}
}

func (k *Keeper) start(p *pair) {
	ctx, cancel := context.WithCancel(context.Background())
	ctx = leasectx.With(ctx, func() bool {
		token, _ := k.Owned(p.Chain)
		return token == p.Token
	})
	p.cancel, p.yield, p.live = cancel, make(chan struct{}), true
	k.calls[p.Chain] = p
	delete(k.waits, p)
	delete(k.timed, p)
	k.wakeAt(k.end)
	go func() {
		err := ErrLapsed
		if _, ok := k.Owned(p.Chain); ok { // in a busy process, this goroutine may begin after the lease
			err = k.cfg.Own(ctx, holder.Ownership{Chain: p.Chain, Token: p.Token, Yield: p.yield, Key: p.Key})
		}
		k.hasReturned(p, err)
		if err != nil && !errors.Is(err, ErrIdle) && !errors.Is(err, ErrLapsed) && !errors.Is(err, context.Canceled) {
			k.cfg.Logger.Warn("the service gave up a chain", "chain", p.Chain, "token", p.Token, "error", err)
		}
	}()
}

// hasReturned gives a chain back after Own has returned.
func (k *Keeper) hasReturned(p *pair, err error) {
	r := Release{Idle: errors.Is(err, ErrIdle)}
	if a, ok := errors.AsType[*Attempt](err); ok {
		r.Worked = &a.Worked
	}
	lapsed := errors.Is(err, ErrLapsed)
	canceled := onlyCanceled(err)
	succeeded := err == nil
	if succeeded {
		err = ErrUnasked
	}
	text := fmt.Sprint(err) // the service's code must not run under the lock
	k.mu.Lock()
	defer k.mu.Unlock()
	r.Failed = p.live && !p.asked
	r.Finished = succeeded && p.asked && k.owned(p.Chain) == p
	r.Interrupted = canceled && k.owned(p.Chain) == p
	switch {
	case r.Idle:
	case !r.Failed:
		r.Lapsed = p.lapsed
	case lapsed || k.now() >= k.endOf(p): // the service has noticed it before the timer
		r.Lapsed = true
	default:
		r.Error = text
	}
	if p.live {
		k.finish(p)
	}
	delete(k.calls, p.Chain)
	delete(k.over, p)
	if chans.Closed(k.aborted) {
		k.noteQuiet()
		return
	}
	k.release(p, r)
	if next := k.listed[p.Chain]; next != nil && next.cancel == nil && !next.released {
		k.tryStart(next)
	}
}

// onlyCanceled reports whether err is or wraps [context.Canceled], and is joined with no other error. A service that
// returns errors.Join(ctx.Err(), save()) may have failed to save.
func onlyCanceled(err error) bool {
	var joined interface{ Unwrap() []error }
	if errors.As(err, &joined) {
		for _, part := range joined.Unwrap() {
			if !onlyCanceled(part) {
				return false
			}
		}
	}
	return errors.Is(err, context.Canceled)
}

// finish ends the context of a call.
func (k *Keeper) finish(p *pair) {
	p.live, k.over[p] = false, k.now()
	delete(k.timed, p)
	p.cancel()
}

// release gives a pair back, once.
func (k *Keeper) release(p *pair, r Release) {
	delete(k.waits, p)
	delete(k.timed, p)
	if !p.released {
		p.released, r.Chain, r.Token = true, p.Chain, p.Token
		r.Started = p.cancel != nil
		r.Stopped = p.stopped
		r.Interrupted = r.Interrupted || (r.Started && !p.asked)
		k.cfg.Session.Release(r)
	}
}
