package route

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// Pauses after a failed attempt, unless another owner is known by then.
const (
	pauseMin = 10 * time.Millisecond
	pauseMax = 500 * time.Millisecond
)

// idle is when a request that waits for an owner looks again whether the map has grown old.
const idle = time.Second

// confirmMax limits how long the cluster is asked about a chain that is not in the map.
const confirmMax = 5 * time.Second

// yieldWait is how long a request that cannot be repeated stays away from a worker that yields. That one
// may exit right after its release, and close the connection on which the request is under way.
const yieldWait = time.Second

// search finds the node for one request, and the next one after each failed attempt.
type search struct {
	d        *Directory
	key      string
	chain    string    // of the key
	deadline time.Time // of all waiting, see Options.Wait
	once     bool      // the request cannot be sent again, so it must reach the owner at once
	unsafe   bool      // it must not be processed twice

	using       *use // the lookup that is under way
	used        *use // the last one that found an owner
	misdirected bool // a worker has refused the request since the last lookup began
	starts      starts

	confirmed bool // the cluster says that the chain has owners
	waited    bool // for an owner, or after an attempt
	attempts  int
	lostAt    string        // address of the attempt that ended without an answer, although it was sent
	lost      time.Time     // when it did
	last      string        // address of the last attempt
	token     uint64        // of the newest owner that was known then
	why       error         // why that failed
	pause     time.Duration // after it
	resume    time.Time     // when the pause is over
}

func (d *Directory) search(key string) *search {
	return &search{d: d, key: key, chain: key, deadline: time.Now().Add(d.cfg.Wait), pause: pauseMin}
}

// target returns the node that should get the request now. It waits for one until ctx ends.
func (s *search) target(ctx context.Context) (Target, error) {
	for {
		changed := s.d.changed()
		e, err := s.entry(ctx)
		if err != nil {
			return Target{}, err
		}
		if e.worker && e.owner.Node != "" && e.owner.Address == "" {
			return Target{}, fmt.Errorf("%s owns chain %s: %w", e.owner.Node, s.chain, ErrNoAddress)
		}
		to, wait := s.choose(e)
		if wait <= 0 {
			s.attempts++
			s.last = to.Address
			if e.owner.Token > s.token {
				s.token, s.pause = e.owner.Token, pauseMin
			}
			return to, nil
		}
		s.starts.failed = s.starts.failed || e.failing
		s.waited = true
		timer := time.NewTimer(min(wait, time.Until(s.deadline)))
		select {
		case <-ctx.Done():
			timer.Stop()
			return Target{}, s.failure(e, context.Cause(ctx))
		case <-changed:
		case <-s.lookedUp():
		case <-timer.C:
		}
		timer.Stop()
		if time.Until(s.deadline) <= 0 {
			return Target{}, s.failure(e, s.starts.explain(fmt.Errorf("gave up after %v", s.d.cfg.Wait)))
		}
	}
}

// entry returns what is known about the request's chain, or an error if waiting is of no use.
func (s *search) entry(ctx context.Context) (*entry, error) {
	if s.d.cfg.Pool != "" {
		return s.inPool(ctx)
	}
	if e := s.d.find(s.chain); e.owned || s.confirmed {
		return e, nil
	}
	s.confirmed = true
	err := s.confirm(ctx)
	return s.d.find(s.chain), err
}

// choose returns the node to ask now, or how long to wait before choosing again.
func (s *search) choose(e *entry) (to Target, wait time.Duration) {
	rest := time.Until(s.resume)
	switch to = e.owner; {
	case to.Address == "":
		wait = idle
	case s.unsafe && e.asked > 0 && time.Since(s.d.opened) < e.asked+yieldWait:
		return to, e.asked + yieldWait - time.Since(s.d.opened)
	case s.attempts > 0 && to.Token > s.token: // the failures were those of an earlier owner
		return to, 0
	case rest > 0 && (to.Address == s.last || s.attempts > 1):
		wait = rest
	default:
		wait = s.d.silent.delay(to.Address)
	}
	failed := wait > 0 || to.Address == s.last
	if !failed || rest > 0 || s.d.cfg.exact() || s.d.Age() < staleAfter && (s.once || !s.d.behind.Load()) {
		return to, wait
	}
	// There may be a newer owner of which the directory has not heard yet. Other holders know it.
	for _, other := range e.copies {
		if other.Address != to.Address && other.Address != s.last && s.d.silent.delay(other.Address) <= 0 {
			return other, 0
		}
	}
	return to, wait
}

// failed records why the last attempt failed.
func (s *search) failed(why error) {
	s.why, s.resume = why, time.Now().Add(s.pause)
	s.pause = min(2*s.pause, pauseMax)
}

// confirm asks the cluster about a chain that has no owner according to the map. It may have been
// created a moment ago.
func (s *search) confirm(ctx context.Context) error {
	if !strings.HasPrefix(s.chain, s.d.cfg.Prefix) {
		return fmt.Errorf("chain %q does not begin with %q, as this directory requires", s.chain, s.d.cfg.Prefix)
	}
	if _, err := s.d.Chain(s.key); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, min(confirmMax, s.d.cfg.Wait))
	defer cancel()
	chain, err := s.d.client.Chain(ctx, s.chain)
	var p *api.Problem
	switch {
	case err == nil && chain.Owner == nil && chain.Vacant == nil:
		return api.NewProblem(api.NoOwner, "chain %s has no owners: set owned in its spec", s.chain)
	case errors.As(err, &p) && !p.Code.Retryable():
		return err
	}
	return nil // without an answer, wait for the map
}

// failure returns the error of a request that was never answered.
func (s *search) failure(e *entry, end error) error {
	what := "is not known yet"
	switch {
	case e.owner.Address != "":
		what = fmt.Sprintf("is owned by %s at %s", e.owner.Node, e.owner.Address)
	case e.owned:
		what = "has no owner: " + e.vacant
	}
	if s.why != nil {
		what += fmt.Sprintf("; last attempt: %v", s.why)
	}
	return &noAnswer{fmt.Sprintf("chain %s %s: %v", s.chain, what, end), end}
}

// noAnswer is the error of a request that waited in vain.
type noAnswer struct {
	text string
	end  error
}

// Error implements error.
func (e *noAnswer) Error() string { return e.text }

// Unwrap returns what ended the wait.
func (e *noAnswer) Unwrap() error { return e.end }

// Timeout makes [net/url.Error.Timeout] work.
func (e *noAnswer) Timeout() bool { return !errors.Is(e.end, context.Canceled) }
