package keeper

import (
	"time"

	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
)

// DefaultStopTimeout is how long the service has to yield when the process stops.
const DefaultStopTimeout = stopTimeout

// Times of the keeper (docs/internals/rules.md#o8).
const (
	checkEvery  = 100 * time.Millisecond // deadlines that are closer together are checked together
	stopTimeout = 5 * time.Second        // for the service to yield when the process stops
	endTimeout  = time.Second            // for the service to return after its context has ended
	// releaseTimeout is how long a stopping process tries to reach a leader after the service has
	// yielded. An election usually takes less.
	releaseTimeout = 2 * time.Second
	// linger is how long a stopping process stays after it has given everything back. Requests are
	// still on their way to its service. Their callers can repeat them after a refusal, but not
	// after a closed connection. A leader also uses the time to choose the remaining owners.
	linger = 500 * time.Millisecond
)

// wakeAt makes the timer fire at t, or before.
func (k *Keeper) wakeAt(t time.Duration) {
	if t >= k.alarm {
		return
	}
	if k.alarm = t; k.timer == nil {
		k.timer = time.AfterFunc(t-k.now(), k.onTimer)
	} else {
		k.timer.Reset(t - k.now())
	}
}

func (k *Keeper) setDeadline(p *pair, t time.Duration) {
	p.deadline, k.timed[p] = t, struct{}{}
	k.wakeAt(t)
}

// onTimer acts on all times that have passed, and sets the timer again.
func (k *Keeper) onTimer() {
	k.mu.Lock()
	defer k.mu.Unlock()
	if chans.Closed(k.aborted) {
		return
	}
	now, next, late, unused := k.now(), Forever, 0, 0
	extended := k.checkLease(now)
	for p := range k.timed {
		switch {
		case now < p.deadline:
			next = min(next, p.deadline)
		case p.live:
			k.giveUp(p, now)
			late++
		case p.cancel == nil:
			k.releaseUnused(p, now)
			unused++
		default:
			k.release(p, Release{Lapsed: p.lapsed})
		}
	}
	k.alarm = Forever
	if late > 0 {
		next = now // their grace has begun
	}
	k.wakeAt(max(next, now+checkEvery))
	if now < k.end {
		k.wakeAt(k.end)
	}
	k.wakeAt(extended)
	if late > 0 && k.unhealthy {
		k.hangs = true
		k.hurry()
	}
	k.warn("gave up chains: the service did not yield in time", late)
	k.warn("gave back new chains: this process got no lease, or their earlier calls have not returned", unused)
}

// checkLease gives up everything that is not extended if the lease has ended. The leader may have recorded
// renewals whose answers did not arrive in time, so it would not free the chains by itself. It returns when the
// first of the remaining calls ends, or Forever.
func (k *Keeper) checkLease(now time.Duration) (next time.Duration) {
	next = Forever
	if now < k.end || len(k.calls) == len(k.over) {
		return next
	}
	ended := 0
	for _, p := range k.calls {
		switch {
		case !p.live:
		case now < p.extended:
			next = min(next, p.extended)
		default:
			p.lapsed = !p.asked
			k.giveUp(p, now)
			ended++
		}
	}
	if next == Forever {
		k.warn("gave up all chains: the lease has ended without a renewal", ended)
	} else {
		k.warn("gave up the chains whose replicas have not renewed the lease", ended)
	}
	return next
}

// giveUp ends the context of a call, and gives its chain back whether Own returns or not. No promise
// is open: none outlasts the lease, or the deadline of a yield.
func (k *Keeper) giveUp(p *pair, now time.Duration) {
	k.finish(p)
	if k.cfg.Grace == 0 {
		k.release(p, Release{Lapsed: p.lapsed})
	} else {
		k.setDeadline(p, now+k.cfg.Grace)
	}
}

// ask asks a call to yield. If it takes longer than timeout, its context ends, but not before the last
// promise is over. Asking again can only shorten the time.
//
// An unhealthy service has only stopTimeout. Once it has missed that, it has no time for further chains:
// the leader asks for a few hundred at a time.
func (k *Keeper) ask(p *pair, timeout time.Duration) {
	if k.hangs {
		timeout = 0
	} else if k.unhealthy {
		timeout = min(timeout, stopTimeout)
	}
	deadline := max(k.now()+timeout, p.promised)
	if !p.asked {
		p.asked, p.deadline = true, deadline
		close(p.yield)
	}
	k.setDeadline(p, min(p.deadline, deadline))
}

func (k *Keeper) setHealth(unhealthy bool) {
	if unhealthy != k.unhealthy {
		k.unhealthy, k.hangs = unhealthy, false
		k.hurry()
	}
}

// hurry applies the service's health to the calls that have already been asked to yield.
func (k *Keeper) hurry() {
	for p := range k.timed {
		if p.live {
			k.ask(p, Forever)
		}
	}
}

// warn logs something about a number of chains, unless it is 0. It does not wait: leases end even if
// nobody reads the log.
func (k *Keeper) warn(text string, chains int) {
	if chains > 0 {
		go k.cfg.Logger.Warn(text, "chains", chains)
	}
}
