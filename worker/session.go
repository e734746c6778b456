package worker

import (
	"cmp"
	"context"
	"crypto/rand"
	"fmt"
	"log/slog"
	"maps"
	"net/http"
	"sync"
	"sync/atomic"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/keeper"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/internal/sys/chans"
	"github.com/holdfast-cluster/holdfast/placement"
)

const (
	// itemsMax is how many releases, and how many loads, a request has: with the longest ids, they fit.
	itemsMax = 1024
	// failuresMax is how many of the releases have an error. JSON may take six bytes for one of its text.
	failuresMax = 128
	firstWait   = time.Second // until the length of the lease is known
	stopTimeout = time.Second // for an answer to the first request that says stopping
	yieldWait   = 10 * time.Millisecond
)

// session implements [keeper.Session] with the request sync. It outlives the sessions that the servers
// know: when one has ended, it joins again.
type session struct {
	pool    placement.PoolID
	join    api.SyncRequest // describes the worker
	servers *servers
	clock   *awake.Watch
	log     *slog.Logger
	loads   loads
	record  *record

	holdings func() (chains int, lease time.Duration) // of the keeper

	weight    float64 // 0 = the default
	chainsMax int
	longStop  bool

	id       atomic.Uint64 // 0 = it has to join
	joined   atomic.Bool   // it has had a session
	lateness atomic.Int64  // of recent answers, as a time.Duration
	stopTime atomic.Int64  // see Worker.StopTimeout
	news     chan struct{} // size 1: there is a release, a change of readiness, or the stop
	stopping chan struct{} // closed by Stop
	told     chan struct{} // closed when the servers know of the stop, or need not

	mu          sync.Mutex
	released    map[ownership]api.Released // until a request with it is answered
	notReady    string                     // why; "" = it is ready
	wasNotReady bool                       // at some time, so that each request says whether it is

	// These belong to Next.
	process   string
	revision  uint64
	wait      time.Duration // for a change: a fifth of the lease
	end       time.Duration // of the lease, also in a pool that ignores it
	yields    bool          // the last answer has asked for a chain
	continues bool          // the last answer lets chains run beyond the lease
	retry     retry
	listed    int    // chains in the last list
	offered   bool   // an answer of this session had api.OfferHealth
	asksWork  bool   // one had api.OfferWorked
	toldWhy   string // notReady, as of the last request that was answered
	ignored   string // the settings that the last warning has named
}

type ownership struct {
	chain string
	token placement.Token
}

func newSession(cfg *Config, servers *servers, clock *awake.Watch) *session {
	s := &session{
		pool: placement.PoolID(cfg.Pool), servers: servers, clock: clock, log: cfg.Logger,
		join:  api.SyncRequest{Name: cfg.Name, Address: cfg.Address, Zone: cfg.Zone, Labels: maps.Clone(cfg.Labels)},
		loads: loads{chains: map[placement.ChainID]*chainLoad{}},
		news:  make(chan struct{}, 1), stopping: make(chan struct{}), told: make(chan struct{}),
		released: map[ownership]api.Released{}, process: newProcess(), wait: firstWait,
		record: newRecord(clock.Now), chainsMax: cfg.ChainsMax, longStop: cfg.LongStop,
	}
	if cfg.Weight != 1 {
		s.weight = cfg.Weight
	}
	if cfg.NotReady != "" {
		s.notReady = cmp.Or(placement.CleanWhy(cfg.NotReady), noReason)
		s.wasNotReady = true
	}
	s.noteStopTime(&api.SyncAnswer{})
	return s
}

// newProcess returns a random UUID.
func newProcess() string {
	var b [16]byte
	_, _ = rand.Read(b[:]) // it never fails
	b[6], b[8] = b[6]&0x0f|0x40, b[8]&0x3f|0x80
	return fmt.Sprintf("%x-%x-%x-%x-%x", b[:4], b[4:6], b[6:8], b[8:10], b[10:])
}

func (s *session) node() placement.NodeID {
	if id := s.id.Load(); id != 0 {
		return placement.WorkerNode(s.pool, placement.Incarnation(id))
	}
	return ""
}

// close waits for the requests, whose context must have ended.
func (s *session) close() {
	s.servers.close()
	s.id.Store(0)
}

// Release implements [keeper.Session].
func (s *session) Release(r keeper.Release) {
	out := api.Released{Chain: string(r.Chain), Token: r.Token, Idle: r.Idle, Worked: r.Worked}
	switch {
	case r.Lapsed:
		out.Reason = api.ReleasedLease
	case r.Failed && !r.Idle:
		out.Reason = api.ReleasedFailed
		out.Error = placement.CleanWhy(r.Error)
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	s.released[ownership{string(r.Chain), r.Token}] = out
	s.interrupt()
}

// Stop implements [keeper.Session].
func (s *session) Stop(ctx context.Context) bool {
	close(s.stopping)
	s.interrupt()
	select {
	case <-s.told:
	case <-time.After(stopTimeout):
	case <-ctx.Done():
	}
	return s.joined.Load()
}

// interrupt makes Next send another request, if the present one waits for a change.
func (s *session) interrupt() {
	chans.Signal(s.news)
}

// Next implements [keeper.Session].
func (s *session) Next(ctx context.Context) (keeper.Answer, error) {
	for s.pause(ctx) {
		if s.id.Load() == 0 && chans.Closed(s.stopping) {
			return s.leave(ctx)
		}
		s.awaitYield()
		in := s.request()
		asked := s.clock.Now()
		switch r := s.exchange(ctx, in); {
		case r == nil: // a newer request takes its place
		case r.says(http.StatusGone):
			s.forget()
			return keeper.Answer{Ended: true}, nil
		case r.err != nil:
			if err := s.failed(ctx, in, r); err != nil {
				return keeper.Answer{}, err
			}
		case in.Session == nil:
			s.succeeded()
			s.learn(&r.SyncAnswer)
			s.joined.Store(true)
			s.id.Store(r.Session)
			go s.log.Info("joined the pool", "node", s.node())
		default:
			return s.answered(in, asked, &r.SyncAnswer), nil
		}
	}
	return keeper.Answer{}, ctx.Err()
}

// leave answers for a worker that stops and has no session: once, and then never again.
func (s *session) leave(ctx context.Context) (keeper.Answer, error) {
	if s.process == "" {
		<-ctx.Done()
		return keeper.Answer{}, ctx.Err()
	}
	s.process = ""
	s.noteTold()
	return keeper.Answer{Left: true}, nil
}

func (s *session) noteTold() {
	if !chans.Closed(s.told) {
		close(s.told)
	}
}

// awaitYield gives a service a moment to yield. Its release then needs no second connection.
func (s *session) awaitYield() {
	if s.yields {
		s.yields = false
		select {
		case <-s.news:
		case <-time.After(yieldWait):
		}
	}
}

// request returns the next request. One that has news, or follows a failure, does not wait for a change.
// It is not interrupted either, so further releases are collected meanwhile.
func (s *session) request() *api.SyncRequest {
	id := s.id.Load()
	if id == 0 {
		in := s.join
		in.Process = s.process
		return &in
	}
	in := &api.SyncRequest{Process: s.process, Session: &id, Revision: s.revision, Load: s.loads.changed(s.clock.Now())}
	s.mu.Lock()
	defer s.mu.Unlock()
	select {
	case <-s.news:
	default:
	}
	in.Released = s.releases()
	in.Stopping = chans.Closed(s.stopping)
	s.describe(in)
	hasNews := len(in.Released) > 0 || in.Stopping != chans.Closed(s.told) || in.NotReadyWhy != s.toldWhy
	if !hasNews && s.retry.failures == 0 {
		in.WaitMS = s.nextWait().Milliseconds()
	}
	return in
}

// nextWait returns how long a request may wait for a change. After a late answer, little of the lease is left.
func (s *session) nextWait() time.Duration {
	if left := s.end - s.clock.Now(); left > 0 {
		return min(s.wait, left/2)
	}
	return s.wait
}

// releases returns as many releases as fit into a request. The caller must hold s.mu.
func (s *session) releases() (list []api.Released) {
	failures := 0
	for _, r := range s.released {
		if !s.offered {
			r.Reason = ""
			r.Error = ""
		}
		if !s.asksWork {
			r.Worked = nil
		}
		if r.Error != "" {
			failures++
		}
		list = append(list, r)
		if len(list) == itemsMax || failures == failuresMax {
			break
		}
	}
	return list
}

// answered turns the answer to the newest request into one for the keeper.
func (s *session) answered(in *api.SyncRequest, asked time.Duration, a *api.SyncAnswer) keeper.Answer {
	s.succeeded()
	if in.WaitMS > 0 && a.Revision == in.Revision { // a server that does not wait must not be flooded
		s.retry.delay = min(s.wait, earlyPause) - (s.clock.Now() - asked)
	}
	s.mu.Lock()
	for _, r := range in.Released {
		delete(s.released, ownership{r.Chain, r.Token})
	}
	s.mu.Unlock()
	if in.Stopping {
		s.noteTold()
	}
	s.loads.answered(in.Load)
	s.learn(a)
	s.revision = a.Revision
	s.toldWhy = in.NotReadyWhy
	if a.Owned != nil {
		s.listed = len(a.Owned)
	}
	hadLease := s.clock.Now() < s.end
	if a.ValidMS > 0 {
		s.record.noteFault(a.Fault)
	}
	s.record.noteSpare(hadLease && s.listed == 0 && s.whyNotReady() == "")
	if valid := time.Duration(a.ValidMS) * time.Millisecond; valid > 0 {
		s.end, s.wait = max(s.end, asked+valid), (valid+200*time.Millisecond)*2/9 // valid is 90 % of it, less 200 ms
	}
	s.continues = a.OnSilence == api.OnSilenceContinue
	answer := keeper.Answer{
		Until: s.end, Continue: s.continues, Complete: a.Owned != nil,
		YieldTimeout: keeper.Forever, // the servers take the chain off the list
	}
	for _, o := range a.Owned {
		s.yields = s.yields || o.Yield
		answer.Owned = append(answer.Owned, keeper.Grant{
			Chain: placement.ChainID(o.Chain), Token: o.Token, Key: string(o.Key), Yield: o.Yield,
		})
	}
	if answer.Complete {
		s.loads.keep(a.Owned)
	}
	return answer
}

// forget prepares a new session, because the servers have ended this one.
func (s *session) forget() {
	s.succeeded()
	if !chans.Closed(s.stopping) {
		go s.log.Warn("the session has ended: giving up all chains, and joining again", "node", s.node())
		s.retry.delay = jitter(quickJitter)
	}
	s.id.Store(0)
	s.process, s.revision, s.end = newProcess(), 0, 0
	s.offered = false
	s.asksWork = false
	s.toldWhy = ""
	s.loads.keep(nil)
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.released)
}
