package worker

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"net/http"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/sys/trust"
)

// Times between requests (docs/internals/rules.md#w14).
const (
	overdue      = 500 * time.Millisecond // after which another server is asked, at the earliest
	overdueUsual = 2 * time.Second        // the same with a long lease, while answers are on time
	overdueJoin  = 3 * time.Second        // the same for a join, which risks no lease
	overdueMax   = 10 * time.Second       // without a lease, the patience doubles up to this: the servers may just be slow
	starved      = 100 * time.Millisecond // a timer that fires so late shows that this process lacks processor time
	quickJitter  = 200 * time.Millisecond // after a failure, while other servers have not been tried
	jitterMin    = 50 * time.Millisecond  // limits the rate of requests in the last moments of a lease
	jitterMax    = time.Second            // without a lease
	earlyPause   = 100 * time.Millisecond // between requests that are answered early, and without news
	// abandonedMax is how long a request may last beyond its wait.
	abandonedMax = 15 * time.Second
)

// retry is what a session knows of the requests since its last answer.
type retry struct {
	failures int
	delay    time.Duration // before the next request
	calm     bool          // news ends the delay
	logged   api.Code      // the cause of the last warning
	refusal  string        // what it last logged about being refused
}

func jitter(limit time.Duration) time.Duration { return rand.N(limit) }

// jitterLimit returns the longest wait before another server is asked.
func (s *session) jitterLimit() time.Duration {
	if left := s.end - s.clock.Now(); left > 0 {
		return max(left/4, jitterMin)
	}
	return jitterMax
}

// patience returns how late the answer to a request may be. Changing servers costs several requests' worth,
// and if thousands of workers do it because all servers are busy, these never recover. So a worker uses a
// third of the time that its lease leaves, and two thirds after a failure. One whose last answers were late
// waits longer, but keeps a quarter.
func (s *session) patience(in *api.SyncRequest, wait time.Duration) time.Duration {
	slow, left := 2*time.Duration(s.lateness.Load()), s.end-s.clock.Now()
	switch {
	case in.Session == nil:
		return min(max(overdueJoin<<min(s.retry.failures/s.servers.configured, 2), slow), overdueMax)
	case left <= 0:
		return min(max(overdue<<min(s.retry.failures, 5), slow), overdueMax)
	}
	spare := left - wait
	usual := min(spare*time.Duration(min(s.retry.failures+1, 2))/3, overdueUsual)
	return max(overdue, usual, min(slow, spare*3/4))
}

// noteLateness records how much later than it was due an answer came, also an abandoned one.
func (s *session) noteLateness(late time.Duration) {
	if late >= 0 { // otherwise, a change has ended the wait
		s.lateness.Store(max(int64(late), s.lateness.Load()*3/4))
	}
}

// pause waits before the next request, and reports whether ctx is still alive.
func (s *session) pause(ctx context.Context) bool {
	if s.retry.delay > 0 {
		var stopping, news chan struct{}
		if s.id.Load() == 0 { // there will be no next request then
			stopping = s.stopping
		} else if s.retry.calm {
			news = s.news
		}
		select {
		case <-time.After(s.retry.delay):
		case <-stopping:
		case <-news:
		case <-ctx.Done():
		}
	}
	s.retry.delay, s.retry.calm = 0, false
	return ctx.Err() == nil
}

// exchange sends a request and waits for its reply. It returns nil if it has abandoned the request,
// because there is news or because the answer is overdue. Nobody reads that answer.
func (s *session) exchange(ctx context.Context, in *api.SyncRequest) *reply {
	to, wait, replies := s.servers.present(), time.Duration(in.WaitMS)*time.Millisecond, make(chan *reply, 1)
	asking, cancel := context.WithTimeout(ctx, wait+abandonedMax)
	asking, s.servers.peer = s.servers.choice.Track(asking)
	body, err := json.Marshal(in)
	if err != nil {
		cancel()
		return &reply{err: err}
	}
	due, patience := time.Now().Add(wait), s.patience(in, wait)
	s.servers.requests.Go(func() {
		defer cancel()
		r := s.servers.post(asking, to, body)
		if r.err == nil {
			s.noteLateness(time.Since(due))
		}
		replies <- r
	})
	timer := time.NewTimer(wait + patience)
	defer timer.Stop()
	var news chan struct{}
	if wait > 0 {
		news = s.news
	}
	for late := false; ; {
		select {
		case r := <-replies:
			if r.err == nil {
				r.err = s.servers.decode(in, r)
			}
			return r
		case <-ctx.Done():
			return nil
		case <-news:
			to.abandon(cancel)
			return nil
		case fired := <-timer.C:
			if time.Since(fired) > starved && s.clock.Now() >= s.end { // another request would only add to that
				timer.Reset(patience)
				continue
			}
		}
		if late {
			to.abandon(cancel)
			s.servers.noteFailure(&reply{})
			s.turnAway(fmt.Errorf("no answer within %v", wait+patience))
			return nil
		}
		s.probe(ctx)
		late = true
		news = nil
		timer.Reset(jitter(s.jitterLimit())) // the answer may still come
	}
}

// failed prepares the request after a failed one. It returns an error if the worker can never join, or
// stays refused.
func (s *session) failed(ctx context.Context, in *api.SyncRequest, r *reply) error {
	if ctx.Err() != nil {
		return ctx.Err()
	}
	lastOne := s.retry.failures+1 >= s.servers.configured
	if !s.joined.Load() && (isRefusal(r) || (trust.IsMismatch(r.err) && lastOne)) {
		return fmt.Errorf("worker: join pool %s at %s: %w", s.pool, s.servers.present().url, r.err)
	}
	if err := s.checkRefused(r); err != nil {
		return err
	}
	if p, ok := errors.AsType[*api.Problem](r.err); ok && (p.Code == api.Invalid || p.Code == api.Unsupported) {
		s.offered = false // an older cluster may have taken the place, and would never say that the session has ended
		s.asksWork = false
	}
	if in.Session == nil && r.status == http.StatusTooManyRequests { // the server has told it its turn
		s.retry.delay = r.retryAfter + jitter(jitterMax)
		return nil
	}
	s.probe(ctx)
	limit := s.jitterLimit()
	// All workers of a server that ends fail at once. Those that have nothing to say take their time.
	if s.retry.calm = in.WaitMS > 0; !s.retry.calm {
		limit = min(limit, jitterMax)
		if s.retry.failures < s.servers.configured && r.status != http.StatusTooManyRequests {
			limit = min(limit, quickJitter)
		}
	}
	if s.retry.delay = jitter(limit); in.Session == nil { // a renewal cannot wait
		s.retry.delay += r.retryAfter
	}
	s.pause(ctx) // first, so that the probes have time
	s.turnAway(r.err)
	return nil
}

// isRefusal reports whether a server says that the request or its token is wrong.
func isRefusal(r *reply) bool {
	return errors.Is(r.err, errRequiresTLS) ||
		r.says(http.StatusBadRequest, http.StatusUnauthorized, http.StatusForbidden, http.StatusRequestEntityTooLarge)
}

// probe looks for fallbacks if the present server is the last configured one that has not failed.
func (s *session) probe(ctx context.Context) {
	if s.retry.failures+1 >= s.servers.configured {
		s.servers.probe(ctx)
	}
}

// turnAway goes to the next server. Once all configured ones have failed it warns, but only of the first
// failure and of each new kind of refusal. It does not wait for the log.
func (s *session) turnAway(err error) {
	cause := api.NoLeader
	if p, ok := errors.AsType[*api.Problem](err); ok && !p.Code.Retryable() {
		cause = p.Code
	}
	s.retry.failures++
	isNew := s.retry.logged == "" || cause != api.NoLeader && cause != s.retry.logged
	if isNew && s.retry.failures >= s.servers.configured {
		s.retry.logged = cause
		go s.log.Warn("cannot sync with the servers: trying again", "server", s.servers.present().url, "error", err)
	}
	s.servers.advance()
	if p, ok := errors.AsType[*api.Problem](err); !ok || p.Status >= http.StatusInternalServerError {
		s.servers.avoid()
	}
}

// succeeded ends a series of failures.
func (s *session) succeeded() {
	if s.retry.logged != "" {
		go s.log.Info("the servers answer again", "server", s.servers.present().url)
	}
	s.retry = retry{}
	s.servers.refusals.Accepted()
}
