package runner

import (
	"context"
	"fmt"
	"runtime"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/worker"
)

// Times of deadlines.
const (
	extendEvery = 50 * time.Millisecond // how often new promises are passed to the guard
	killMargin  = 50 * time.Millisecond // by which a deadline precedes the end of its promise
	horizon     = 10 * time.Minute      // of promises; longer than any lease
)

// The policy for restarts. A failure is often that of a moment, and a restart here is the fastest cure.
// One that repeats may be that of this machine, so another worker should try.
const (
	pauseFirst  = 100 * time.Millisecond // before a restart; it doubles with each end
	pauseMax    = 30 * time.Second
	steadyAfter = 10 * time.Second // a run of this length that ends with status 0 clears the count
	failuresMax = 5                // in a row, after which each failure gives the chain back
	unprovenMax = 32               // chains that are not up; beyond that, a new key gets no restart
	forgetAfter = 10 * time.Minute // any run of this length clears the count, and so does as long a time on other workers
)

// promiser keeps a lease. A worker is one, and so is the lease keeper of an agent.
type promiser interface {
	// Promise returns until when nobody else owns a chain unless Own returns, at most limit, or 0.
	Promise(chain placement.ChainID, token placement.Token, limit time.Duration) time.Duration
}

// observer is the part of a worker that does not concern the lease.
type observer interface {
	ReportStart(chain placement.ChainID) (ended func(error))
	StopTimeout() time.Duration
}

// gaveUp is the error with which a chain is given back, because its processes keep failing.
type gaveUp struct {
	status   string // of the last one
	failures int
}

func (g gaveUp) Error() string {
	if g.failures == 1 {
		return g.status
	}
	return fmt.Sprintf("%s (%d failures in a row)", g.status, g.failures)
}

// service runs the command for each chain.
type service struct {
	command  []string // the path, and all arguments
	lease    promiser
	worker   observer
	trees    *trees
	log      *journal
	monitor  *monitor
	now      func() time.Duration
	starting chan struct{}   // limits concurrent starts, which would leave no processor for renewals
	unwanted chan struct{}   // size 1: held while a chain without a request waits for starting
	stopping <-chan struct{} // closed when the worker begins to stop
	killed   atomic.Int64    // processes that were killed since then

	busy    func() bool // see processorsBusy
	busyMax time.Duration

	termAlone  bool         // see Config.TermAlone
	front      *front       // nil without a listener
	address    string       // that all processes share, or ""
	owned      atomic.Int64 // calls of own
	unproven   atomic.Int64 // those of them whose process has not been up yet
	warnShared sync.Once

	mu     sync.Mutex
	failed map[placement.ChainID]backoff // of chains that were given back, in case they return
}

// backoff has the recent ends of a chain's processes.
type backoff struct {
	ends, failures int           // in a row; exit status 0 is no failure
	next           time.Duration // when the next process may start
	used           time.Time     // by a request; only set once the chain has been given back
	worked         bool          // a process has, in the present ownership
	workedBefore   bool          // one has, in an earlier ownership
}

// record counts an end, and returns the pause that follows it.
func (b *backoff) record(now, ran time.Duration, success bool) time.Duration {
	if ran >= forgetAfter || (success && ran >= steadyAfter) {
		*b = backoff{worked: b.worked, workedBefore: b.workedBefore}
	}
	if b.failures++; success {
		b.failures = 0
	}
	pause := min(pauseFirst<<min(b.ends, 10), pauseMax)
	b.ends++
	b.next = now + pause
	return pause
}

func newService(command []string, log *journal) *service {
	return &service{
		command: command, log: log, now: awake.Clock(),
		starting: make(chan struct{}, runtime.GOMAXPROCS(0)), failed: map[placement.ChainID]backoff{},
		unwanted: make(chan struct{}, 1), busy: processorsBusy, busyMax: busyMax,
		monitor: &monitor{log: log, subjects: map[*subject]struct{}{}},
	}
}

// extend keeps the deadlines up to date until the guard has ended.
func (s *service) extend() {
	ticker := time.NewTicker(extendEvery)
	defer ticker.Stop()
	for {
		select {
		case <-s.trees.gone:
			return
		case <-ticker.C:
			s.trees.extend(s.now(), s.deadline)
		}
	}
}

// deadline returns when the processes of a chain must be killed, by what is known now. Where owners
// continue without servers, that is the horizon.
func (s *service) deadline(o holder.Ownership) time.Duration {
	return s.lease.Promise(o.Chain, o.Token, s.now()+horizon) - killMargin
}

// own implements [holder.Own]. It returns only when no process of the chain is left.
func (s *service) own(ctx context.Context, o holder.Ownership) (err error) {
	if strings.ContainsRune(o.Key, 0) {
		s.log.printf("%s: not started: its key has a NUL byte, which no variable can hold", o.Chain)
		return worker.ErrIdle
	}
	defer s.count()()
	b := s.recall(o.Chain)
	var g *gate
	if s.front != nil {
		g = s.front.add(o, b.used)
		defer s.front.remove(g)
	}
	b.workedBefore = b.workedBefore || b.worked
	b.worked = false
	defer func() { err = withWorked(o, err, b.worked) }()
	s.unproven.Add(1)
	proven := sync.OnceFunc(func() { s.unproven.Add(-1) })
	defer proven()
	for s.awaitTurn(ctx, o, g, b.next) {
		began := s.now()
		last := s.once(ctx, o, g, proven)
		b.worked = b.worked || last.worked
		if last.Killed && chans.Closed(s.stopping) {
			s.killed.Add(1)
		}
		switch {
		case last.Overdue && last.asked:
			s.log.printf("%s: killed, because its time was up", o.Chain)
			return nil
		case last.Overdue:
			s.log.printf("%s: killed, because the lease was not renewed in time", o.Chain)
			return worker.ErrLeaseEnded
		case last.asked:
			s.log.printf("%s: stopped (%s)", o.Chain, last.Status)
			return nil
		case last.unused && !g.shutIfUnused(0):
			s.log.printf("%s: stopped (%s); starting it again for a new request", o.Chain, last.Status)
			b = backoff{worked: true}
			continue
		case last.idle(o):
			s.log.printf("%s: idle (%s)", o.Chain, last.Status)
			return worker.ErrIdle
		}
		if err := s.afterEnd(o, g, &b, last, s.now()-began); err != nil {
			return err
		}
	}
	return nil
}

// count counts a call of own until done is called. It warns if several share the worker's address.
func (s *service) count() (done func()) {
	if s.owned.Add(1) > 1 && s.address != "" {
		s.warnShared.Do(func() {
			s.log.printf("warning: several processes share --address %s, so one may get the requests of all; "+
				"with --listen, each has its own port", s.address)
		})
	}
	return func() { s.owned.Add(-1) }
}

// afterEnd records an end that nobody has asked for. It returns an error if the process is not restarted here.
func (s *service) afterEnd(o holder.Ownership, g *gate, b *backoff, last ending, ran time.Duration) error {
	pause := b.record(s.now(), ran, last.Success)
	// In a flood of bad keys, restarts would keep all callers waiting. The next worker is the second chance then.
	flooded := o.Key != "" && !b.worked && s.unproven.Load() > unprovenMax
	switch {
	case b.failures < failuresMax && !last.late && !flooded: // callers cannot wait for several such starts
		s.log.printf("%s: %s; restarting in %v", o.Chain, last.Status, pause)
		return nil
	case g == nil:
	case g.idle > 0 && !b.used.IsZero() && g.shutIfUnused(g.idle): // the cluster has heard of its failures
		s.log.printf("%s: %s; idle", o.Chain, last.Status)
		return worker.ErrIdle
	default:
		b.used = g.lastUse()
	}
	if last.late {
		s.log.printf("%s: %s; giving it back", o.Chain, last.Status)
	} else {
		s.log.printf("%s: %s; giving it back after %d failures", o.Chain, last.Status, b.failures)
	}
	if o.Key != "" && !b.worked && !b.workedBefore {
		// The leader spaces out the attempts at one chain. A pause here would also hold up the key's next chain.
		b.next = s.now()
	}
	s.remember(o.Chain, *b)
	if g != nil && !last.worked {
		g.failed.Store(true)
	}
	return gaveUp{last.Status, b.failures}
}

// remember keeps the failures of a chain for a while: without another worker, it comes back at once.
func (s *service) remember(chain placement.ChainID, b backoff) {
	s.mu.Lock()
	defer s.mu.Unlock()
	now := s.now()
	for other, old := range s.failed {
		if now-old.next > forgetAfter {
			delete(s.failed, other)
		}
	}
	s.failed[chain] = b
}

// recall returns what remember has kept, once.
func (s *service) recall(chain placement.ChainID) backoff {
	s.mu.Lock()
	defer s.mu.Unlock()
	b := s.failed[chain]
	if delete(s.failed, chain); s.now()-b.next > forgetAfter {
		return backoff{}
	}
	return b
}
