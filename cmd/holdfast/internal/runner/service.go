package runner

import (
	"context"
	"errors"
	"fmt"
	"runtime"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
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
	forgetAfter = 10 * time.Minute // so does any run of this length, and as long a time on other workers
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

func (g gaveUp) Error() string { return fmt.Sprintf("%s (%d failures in a row)", g.status, g.failures) }

// service runs the command for each chain.
type service struct {
	command  []string // the path, and all arguments
	lease    promiser
	worker   observer
	trees    *trees
	log      *journal
	now      func() time.Duration
	starting chan struct{}   // limits concurrent starts, which would leave no processor for renewals
	stopping <-chan struct{} // closed when the worker begins to stop
	killed   atomic.Int64    // processes that were killed since then

	mu     sync.Mutex
	failed map[placement.ChainID]backoff // of chains that were given back, in case they return
}

// backoff has the recent ends of a chain's processes.
type backoff struct {
	ends, failures int           // in a row; exit status 0 is no failure
	next           time.Duration // when the next process may start
}

// record counts an end, and returns the pause that follows it.
func (b *backoff) record(now, ran time.Duration, success bool) time.Duration {
	if ran >= forgetAfter || (success && ran >= steadyAfter) {
		*b = backoff{}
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
func (s *service) own(ctx context.Context, o holder.Ownership) error {
	if strings.ContainsRune(o.Key, 0) {
		s.log.printf("%s: not started: its key has a NUL byte, which no variable can hold", o.Chain)
		return worker.ErrIdle
	}
	b := s.recall(o.Chain)
	for s.awaitTurn(ctx, o, b.next) {
		began := s.now()
		ended := s.worker.ReportStart(o.Chain)
		last, asked := s.once(ctx, o)
		ended(outcome(o, last, asked))
		if last.Killed && closed(s.stopping) {
			s.killed.Add(1)
		}
		switch {
		case last.Overdue && asked:
			s.log.printf("%s: killed, because its time was up", o.Chain)
			return nil
		case last.Overdue:
			s.log.printf("%s: killed, because the lease was not renewed in time", o.Chain)
			return worker.ErrLeaseEnded
		case asked:
			s.log.printf("%s: stopped (%s)", o.Chain, last.Status)
			return nil
		case last.Success && o.Key != "":
			s.log.printf("%s: idle (%s)", o.Chain, last.Status)
			return worker.ErrIdle
		}
		pause := b.record(s.now(), s.now()-began, last.Success)
		if b.failures >= failuresMax {
			s.log.printf("%s: %s; giving it back after %d failures", o.Chain, last.Status, b.failures)
			s.remember(o.Chain, b)
			return gaveUp{last.Status, b.failures}
		}
		s.log.printf("%s: %s; restarting in %v", o.Chain, last.Status, pause)
	}
	return nil
}

// outcome returns what the end of a process means to [worker.Worker.ReportStart].
func outcome(o holder.Ownership, last report, asked bool) error {
	switch {
	case asked || last.Overdue:
		return nil
	case !last.Success:
		return errors.New(last.Status)
	case o.Key != "":
		return worker.ErrIdle
	}
	return nil
}

func closed(c <-chan struct{}) bool {
	select {
	case <-c:
		return true
	default:
		return false
	}
}

// awaitTurn waits until a time, and for a place in s.starting. It returns false, and takes no place,
// if the chain must be given back first.
func (s *service) awaitTurn(ctx context.Context, o holder.Ownership, at time.Duration) bool {
	pause := time.NewTimer(at - s.now())
	defer pause.Stop()
	for turn := (chan struct{})(nil); ; turn = s.starting {
		select {
		case <-pause.C:
			continue
		case turn <- struct{}{}:
			return true
		case <-o.Yield:
		case <-ctx.Done():
		case <-s.trees.gone:
		}
		return false
	}
}

// once runs the command until its tree is gone. asked reports whether it was told to end.
func (s *service) once(ctx context.Context, o holder.Ownership) (last report, asked bool) {
	started := sync.OnceFunc(func() { <-s.starting })
	defer started()
	token := strconv.FormatUint(o.Token, 10)
	environ := []string{chainVariable + "=" + string(o.Chain), keyVariable + "=" + o.Key, tokenVariable + "=" + token}
	r := s.trees.start(o, s.command, environ, s.deadline(o))
	var stopping <-chan struct{} // set after SIGTERM
	var late <-chan time.Time
	for yield, over := o.Yield, ctx.Done(); ; {
		select {
		case last = <-r.reports:
			if last.PID == 0 {
				return last, asked
			}
			started()
			s.log.printf("%s: started with token %s (pid %d)", o.Chain, token, last.PID)
		case <-yield:
			yield, asked = nil, true
			stopping = s.stopping
			s.trees.send(order{Tree: r.id, Term: true})
			s.log.printf("%s: handing over; sent SIGTERM", o.Chain)
		case <-over:
			yield, over, asked = nil, nil, true
			s.trees.send(order{Tree: r.id, Kill: true})
		case <-stopping: // the worker would wait for a promise, which may be longer
			stopping = nil
			late = time.After(s.worker.StopTimeout())
		case <-late:
			s.trees.send(order{Tree: r.id, Kill: true})
		case <-s.trees.gone:
			return report{Status: "killed"}, true
		}
	}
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
