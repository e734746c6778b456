package keeper

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"sync"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/internal/sys/awake"
	"github.com/holdfast-cluster/holdfast/placement"
)

// rig is a keeper in a bubble, with a session that the test plays. Its service returns only when told.
type rig struct {
	*Keeper
	t       *testing.T
	began   time.Time
	slept   atomic.Int64
	answers chan Answer

	mu       sync.Mutex
	released []Release
	calls    map[placement.Token]*call
}

type call struct {
	ctx context.Context
	holder.Ownership
	returns chan error
}

func inBubble(t *testing.T, grace time.Duration, test func(*rig)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		r := &rig{t: t, began: time.Now(), answers: make(chan Answer), calls: map[placement.Token]*call{}}
		r.Keeper = New(Config{
			Session: played{r}, Own: r.own, Logger: slog.New(slog.DiscardHandler), Grace: grace,
			Clock: awake.NewWatch(func() time.Duration { return time.Since(r.began) + time.Duration(r.slept.Load()) }),
		})
		go r.Run(t.Context())
		test(r)
	})
}

type played struct{ *rig }

func (p played) Stop(context.Context) bool { return true }

func (p played) Next(ctx context.Context) (Answer, error) {
	select {
	case a := <-p.answers:
		return a, nil
	case <-ctx.Done():
		return Answer{}, ctx.Err()
	}
}

func (p played) Release(r Release) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.released = append(p.released, r)
}

func (r *rig) own(ctx context.Context, o holder.Ownership) error {
	c := &call{ctx, o, make(chan error)}
	r.mu.Lock()
	if r.calls[o.Token] != nil {
		r.t.Errorf("token %d is used twice", o.Token)
	}
	r.calls[o.Token] = c
	r.mu.Unlock()
	select {
	case err := <-c.returns:
		return err
	case <-r.t.Context().Done():
		return nil
	}
}

func (r *rig) call(token placement.Token) *call {
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	return r.calls[token]
}

func (r *rig) answer(a Answer) {
	r.answers <- a
	synctest.Wait()
}

// tell answers with a complete list, and half a minute to yield.
func (r *rig) tell(until time.Duration, owned ...Grant) {
	r.answer(Answer{Until: until, Complete: true, Owned: owned, YieldTimeout: 30 * time.Second})
}

// lasts waits until the context of a call ends, and returns how long that took.
func (r *rig) lasts(token placement.Token) time.Duration {
	began := time.Now()
	<-r.call(token).ctx.Done()
	return time.Since(began)
}

// gaveBack checks the releases since the last check. TestEndings checks how their calls have ended.
func (r *rig) gaveBack(want ...Release) {
	r.t.Helper()
	synctest.Wait()
	r.mu.Lock()
	defer r.mu.Unlock()
	for i := range r.released {
		x := &r.released[i]
		x.Started, x.Finished, x.Stopped = false, false, false
		x.Interrupted = false
	}
	if !slices.Equal(r.released, want) {
		r.t.Errorf("after %v: gave back %+v, want %+v", time.Since(r.began), r.released, want)
	}
	r.released = nil
}

func grant(token placement.Token) Grant     { return Grant{Chain: "c", Token: token} }
func yield(token placement.Token) Grant     { return Grant{Chain: "c", Token: token, Yield: true} }
func release(token placement.Token) Release { return Release{Chain: "c", Token: token} }
func lapsed(token placement.Token) Release  { return Release{Chain: "c", Token: token, Lapsed: true} }

func failed(token placement.Token, why string) Release {
	return Release{Chain: "c", Token: token, Failed: true, Error: why}
}

// A promise must not last longer than the lease, and the keeper must not give the chain up before it is
// over: a service in another process goes on until then, even if it was asked to yield within a shorter
// time.
func TestPromise(t *testing.T) {
	inBubble(t, 0, func(r *rig) {
		promise := func(token placement.Token, limit, want time.Duration) {
			t.Helper()
			if got := r.Promise("c", token, limit); got != want {
				t.Errorf("at %v: promised until %v, want %v", r.now(), got, want)
			}
		}
		r.tell(3*time.Second, grant(7))
		promise(7, time.Second, time.Second)
		promise(7, time.Minute, 3*time.Second)
		promise(6, time.Minute, 0)
		r.answer(Answer{Until: time.Minute, Owned: []Grant{yield(7)}, YieldTimeout: time.Second})
		promise(7, time.Minute, 3*time.Second)
		if took := r.lasts(7); took != 3*time.Second {
			t.Errorf("the chain was given up after %v, but promised for 3s", took)
		}
		r.gaveBack(release(7))
		promise(7, time.Minute, 0)
	})
}

// A process that stops gives a service less time than a hand-over that has already begun.
func TestStopShortensHandOver(t *testing.T) {
	inBubble(t, 0, func(r *rig) {
		r.tell(time.Hour, grant(1))
		r.tell(time.Hour, yield(1))
		go r.Stop(r.t.Context())
		if took := r.lasts(1); took != stopTimeout {
			t.Errorf("the service had %v to yield, want %v", took, stopTimeout)
		}
	})
}

// A service that fails its health check must lose a chain that it does not yield after stopTimeout,
// and further chains at once.
func TestFailingServiceYields(t *testing.T) {
	inBubble(t, 0, func(r *rig) {
		lasts := func(chain placement.ChainID, token placement.Token, unhealthy bool) time.Duration {
			for _, yield := range []bool{false, true} {
				owned := []Grant{{Chain: chain, Token: token, Yield: yield}}
				r.answer(Answer{Until: time.Hour, Owned: owned, YieldTimeout: time.Minute, Unhealthy: unhealthy})
			}
			return r.lasts(token)
		}
		first, second, healthy := lasts("a", 1, true), lasts("b", 2, true), lasts("c", 3, false)
		if first != stopTimeout || second != 0 || healthy != time.Minute {
			t.Errorf("the service had %v and %v, and %v after it had recovered", first, second, healthy)
		}
	})
}

// O3: a lease that has ended while the machine slept is denied at once, and its contexts end within
// 100 ms. A renewal that comes first does not revive them.
func TestSleep(t *testing.T) {
	for name, renewed := range map[string]bool{"alone": false, "renewed": true} {
		t.Run(name, func(t *testing.T) {
			inBubble(t, 0, func(r *rig) {
				r.tell(time.Minute, grant(1))
				r.slept.Store(int64(time.Minute))
				if _, ok := r.Owned("c"); ok || r.Promise("c", 1, time.Hour) != 0 {
					t.Error("the chain is owned after the end of the lease")
				}
				if renewed {
					r.tell(time.Hour, grant(1))
				}
				if took := r.lasts(1); took > checkEvery {
					t.Errorf("the context ended after %v", took)
				}
				r.gaveBack(lapsed(1))
			})
		})
	}
}

// A chain whose lease has ended is given back when Own has returned, or after the grace if it hangs.
func TestGrace(t *testing.T) {
	inBubble(t, time.Second, func(r *rig) {
		r.tell(time.Second, grant(1), Grant{Chain: "hangs", Token: 2})
		r.lasts(1)
		r.gaveBack()
		r.call(1).returns <- nil
		r.gaveBack(lapsed(1))
		time.Sleep(time.Second)
		r.gaveBack(Release{Chain: "hangs", Token: 2, Lapsed: true})
		if r.Stuck() != 1 {
			t.Errorf("%d calls are stuck, want 1", r.Stuck())
		}
	})
}

// A chain that leaves the list is given back only when Own has returned: the release would let the next
// owner start before the lease has ended.
func TestUnlisted(t *testing.T) {
	inBubble(t, time.Second, func(r *rig) {
		r.tell(time.Hour, grant(1))
		r.tell(time.Hour)
		if took := r.lasts(1); took != 0 {
			t.Errorf("the context ended after %v", took)
		}
		time.Sleep(time.Minute)
		r.gaveBack()
		r.call(1).returns <- nil
		r.gaveBack(release(1))
	})
}

// A pair is not started if it must yield already, has no lease, or was started before.
func TestNotStarted(t *testing.T) {
	inBubble(t, time.Second, func(r *rig) {
		r.tell(0, grant(1))
		r.gaveBack(Release{Chain: "c", Token: 1, Failed: true, Lapsed: true})
		r.tell(time.Hour, grant(1))
		r.tell(time.Hour, yield(2))
		r.gaveBack(release(2))
		if r.call(1) != nil || r.call(2) != nil {
			t.Error("Own was called")
		}
		r.tell(time.Hour, grant(3))
		r.call(3).returns <- errors.New("broken")
		r.gaveBack(failed(3, "broken"))
		r.tell(time.Hour, grant(3))
		r.tell(time.Hour)
		r.tell(time.Hour, grant(3))
		r.gaveBack(release(3))
	})
}

// Own never runs twice at once for a chain, also not in two sessions. A new pair waits for the earlier
// call, but only for the grace.
func TestOneCallAtATime(t *testing.T) {
	inBubble(t, time.Second, func(r *rig) {
		r.answer(Answer{Until: time.Second, Continue: true, Owned: []Grant{grant(1)}})
		r.answer(Answer{Ended: true})
		r.tell(time.Minute, grant(2))
		time.Sleep(time.Second)
		r.gaveBack(failed(2, "the service has not stopped its earlier work for the chain"))
		r.tell(time.Minute, grant(3))
		if r.call(2) != nil || r.call(3) != nil {
			t.Fatal("Own runs twice")
		}
		r.call(1).returns <- nil
		r.gaveBack()
		if took := r.lasts(3); took != 59*time.Second {
			t.Errorf("the lease of the new session lasted %v", took)
		}
	})
}

// A service that stops for the end of its lease has not failed, also if it notices that before the keeper.
func TestLapseIsNoFailure(t *testing.T) {
	inBubble(t, time.Second, func(r *rig) {
		r.tell(time.Minute, grant(1))
		r.call(1).returns <- ErrLapsed
		r.gaveBack(Release{Chain: "c", Token: 1, Failed: true, Lapsed: true})
		r.tell(time.Minute, grant(2))
		r.slept.Store(int64(time.Minute))
		r.call(2).returns <- errors.New("not the owner")
		r.gaveBack(Release{Chain: "c", Token: 2, Failed: true, Lapsed: true})
	})
}

// O8: in a busy process, the goroutine of a call may begin when the lease is over. Another may own the chain by then.
func TestOwnDoesNotBeginLate(t *testing.T) {
	inBubble(t, time.Second, func(r *rig) {
		r.Keeper.mu.Lock() // holds the goroutine back
		r.lease = 5 * time.Second
		r.end = r.lease
		r.tryStart(r.list(grant(1), 0))
		r.slept.Store(int64(r.lease))
		r.Keeper.mu.Unlock()
		if r.call(1) != nil {
			t.Error("Own was called after the lease")
		}
		r.gaveBack(Release{Chain: "c", Token: 1, Failed: true, Lapsed: true})
	})
}

// Only a call that returns nil after Yield, and in time, has finished.
func TestEndings(t *testing.T) {
	for name, c := range map[string]struct {
		first, then       Grant
		takes             time.Duration
		err               error
		started, finished bool
	}{
		"clean":   {grant(1), yield(1), time.Second, nil, true, true},
		"error":   {grant(1), yield(1), time.Second, errors.New("unsaved"), true, false},
		"late":    {grant(1), yield(1), time.Minute, nil, true, false},
		"unasked": {grant(1), grant(1), time.Second, nil, true, false},
		"no call": {yield(1), yield(1), time.Second, nil, false, false},
	} {
		inBubble(t, time.Hour, func(r *rig) {
			r.tell(time.Hour, c.first)
			r.tell(time.Hour, c.then)
			time.Sleep(c.takes)
			if call := r.call(1); call != nil {
				call.returns <- c.err
			}
			synctest.Wait()
			if got := r.released[0]; got.Started != c.started || got.Finished != c.finished {
				t.Errorf("%s: %+v", name, got)
			}
		})
	}
}

// A call is interrupted if it ends unasked, or answers Yield in time with nothing but a cancellation.
func TestInterruptedEndings(t *testing.T) {
	full := errors.New("disk full")
	for name, c := range map[string]struct {
		then  Grant
		takes time.Duration
		err   error
		want  bool
	}{
		"canceled":     {yield(1), time.Second, context.Canceled, true},
		"wrapped":      {yield(1), time.Second, fmt.Errorf("serve: %w", context.Canceled), true},
		"joined alone": {yield(1), time.Second, errors.Join(context.Canceled, nil), true},
		"unasked":      {grant(1), time.Second, full, true},
		"joined":       {yield(1), time.Second, fmt.Errorf("serve: %w", errors.Join(context.Canceled, full)), false},
		"late":         {yield(1), time.Minute, context.Canceled, false},
		"timeout":      {yield(1), time.Second, context.DeadlineExceeded, false},
		"clean":        {yield(1), time.Second, nil, false},
	} {
		inBubble(t, time.Hour, func(r *rig) {
			r.tell(time.Hour, grant(1))
			r.tell(time.Hour, c.then)
			time.Sleep(c.takes)
			r.call(1).returns <- c.err
			synctest.Wait()
			if got := r.released[0]; got.Interrupted != c.want {
				t.Errorf("%s: %+v", name, got)
			}
		})
	}
}
