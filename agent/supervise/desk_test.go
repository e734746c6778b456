package supervise

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/holder"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Two processes of a program, the older first.
const (
	first  = "11111111-1111-4111-8111-111111111111"
	second = "22222222-2222-4222-8222-222222222222"
)

// office is a desk in a bubble, with the node's side of it.
type office struct {
	t     *testing.T
	began time.Time
	desk  *Desk
	lease time.Duration // how long the node promises to own a chain
	ends  map[placement.ChainID]time.Duration
}

// inOffice runs a test with a desk whose program has been started.
func inOffice(t *testing.T, test func(*testing.T, *office)) {
	t.Helper()
	synctest.Test(t, func(t *testing.T) {
		o := &office{t: t, began: time.Now(), lease: 4 * time.Second, ends: map[placement.ChainID]time.Duration{}}
		awake := func() time.Duration { return time.Since(o.began) }
		o.desk = NewDesk(DeskConfig{Awake: awake, Promise: func(chain placement.ChainID, _ placement.Token, limit time.Duration) time.Duration {
			until := min(limit, awake()+o.lease)
			if end, ok := o.ends[chain]; ok {
				until = min(until, end)
			}
			return until
		}})
		go o.desk.Run(t.Context())
		o.desk.Started()
		test(t, o)
	})
}

// call is one call of Own.
type call struct {
	yield chan struct{}
	end   context.CancelFunc
	done  chan struct{}
}

func (o *office) own(chain placement.ChainID, token placement.Token) *call {
	ctx, cancel := context.WithCancel(o.t.Context())
	c := &call{yield: make(chan struct{}), end: cancel, done: make(chan struct{})}
	go func() {
		defer close(c.done)
		if err := o.desk.Own(ctx, holder.Ownership{Chain: chain, Token: token, Yield: c.yield}); err != nil {
			o.t.Errorf("Own: %v", err)
		}
	}()
	synctest.Wait()
	return c
}

// returned reports whether Own has returned, so that the chain is free.
func (c *call) returned() bool {
	synctest.Wait()
	select {
	case <-c.done:
		return true
	default:
		return false
	}
}

func (o *office) ask(process string, since uint64, released ...api.OwnedChain) *api.Ownership {
	o.t.Helper()
	answer, err := o.desk.Ask(o.t.Context(), &api.OwnershipRequest{Process: process, Released: released}, since, 500*time.Millisecond)
	if err != nil {
		o.t.Fatalf("process %s: %v", process, err)
	}
	return answer
}

func (o *office) owns(process string, want ...api.Owned) *api.Ownership {
	o.t.Helper()
	answer := o.ask(process, 0)
	if !slices.Equal(answer.Owned, want) {
		o.t.Errorf("after %v, process %s owns %v, want %v", time.Since(o.began), process, answer.Owned, want)
	}
	return answer
}

// A token that one process knows must not be given to another one. The chain is free only when
// all that the first one was promised is over.
func TestTokenIsUsedOnce(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		c := o.own("c", 7)
		o.owns(first, api.Owned{Chain: "c", Token: 7})
		o.owns(second)
		d := o.own("d", 8)
		o.owns(second, api.Owned{Chain: "d", Token: 8})
		if _, err := o.desk.Ask(t.Context(), &api.OwnershipRequest{Process: first}, 0, 0); !isCode(err, api.StaleProcess) {
			t.Errorf("the replaced process got %v, want %s", err, api.StaleProcess)
		}
		for range 38 {
			if time.Sleep(100 * time.Millisecond); c.returned() {
				t.Fatalf("the chain was free after %v, but promised for %v", time.Since(o.began), o.lease)
			}
			o.ask(second, 0)
		}
		time.Sleep(time.Second)
		if !c.returned() || d.returned() {
			t.Errorf("after the promise: c is free %t, d is free %t; want only c", c.returned(), d.returned())
		}
	})
}

func isCode(err error, code api.Code) bool {
	p, ok := errors.AsType[*api.Problem](err)
	return ok && p.Code == code
}

// When the program has ended, its chains are free at once if none of its processes is left, and
// otherwise when the promises are over. Until it is started again, the node takes no chain.
func TestProgramEnds(t *testing.T) {
	for _, gone := range []bool{true, false} {
		inOffice(t, func(t *testing.T, o *office) {
			c := o.own("c", 7)
			o.owns(first, api.Owned{Chain: "c", Token: 7})
			want := time.Duration(0)
			if gone {
				o.desk.Ended()
			} else {
				want = o.lease
				o.desk.Lost(t.Context())
			}
			if after := time.Since(o.began); !c.returned() || after < want || after > want+time.Second {
				t.Errorf("gone %t: the chain is free %t after %v, want %v", gone, c.returned(), after, want)
			}
			if !o.own("d", 8).returned() {
				t.Error("the node took a chain without a program")
			}
			if _, err := o.desk.Ask(t.Context(), &api.OwnershipRequest{Process: first}, 0, 0); !isCode(err, api.NotReady) {
				t.Errorf("a process that is left got %v, want %s", err, api.NotReady)
			}
		})
	}
}

// A program that no longer asks loses its chains when the last answer is no longer valid. One
// that has never asked loses them after a while.
func TestSilentProgram(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		c := o.own("c", 7)
		if time.Sleep(startTimeout - time.Second); c.returned() {
			t.Error("the program had no time to start")
		}
		o.owns(first, api.Owned{Chain: "c", Token: 7})
		if time.Sleep(o.lease - 100*time.Millisecond); c.returned() {
			t.Error("the chain was free while the answer was valid")
		}
		if time.Sleep(time.Second); !c.returned() {
			t.Error("the chain is not free")
		}
		o.owns(first)
		o.own("d", 8)
		o.owns(first, api.Owned{Chain: "d", Token: 8})
	})
}

// A program must count as running only while it asks. The nil UUID is refused, because the desk
// could not tell that process from the next one.
func TestDown(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		down := func(when string, want bool) {
			t.Helper()
			if got := o.desk.Down(); got != want {
				t.Errorf("%s: down is %t", when, got)
			}
		}
		if _, err := o.desk.Ask(t.Context(), &api.OwnershipRequest{Process: "00000000-0000-0000-0000-000000000000"}, 0, 0); !isCode(err, api.Invalid) {
			t.Errorf("the nil UUID got %v, want %s", err, api.Invalid)
		}
		down("before it has asked", true)
		o.owns(first)
		down("after it has asked", false)
		time.Sleep(validMax) // fake time; the last answer expires
		down("when it hangs", true)
		o.owns(first)
		o.desk.Ended()
		down("after its end", true)
	})
}

// A question with the revision of the last answer waits for a change, but not longer than asked,
// and never until that answer is no longer valid.
func TestAskWaits(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		c := o.own("c", 7)
		known := o.owns(first, api.Owned{Chain: "c", Token: 7}).Revision
		took := func(what string, want time.Duration) {
			t.Helper()
			began := time.Now()
			known = o.ask(first, known).Revision
			if got := time.Since(began); got != want {
				t.Errorf("%s: answered after %v, want %v", what, got, want)
			}
		}
		took("no change", 500*time.Millisecond)
		time.AfterFunc(100*time.Millisecond, func() { close(c.yield) })
		took("the chain must be given back", 100*time.Millisecond)
		o.lease = 400 * time.Millisecond
		known = o.ask(first, 0).Revision
		o.desk.mu.Lock()
		o.desk.asking.until = time.Since(o.began) + o.lease
		o.desk.mu.Unlock()
		took("a short lease", 200*time.Millisecond)
	})
}

// A chain that must be given back is listed with yield until the program releases it, or until
// shortly before the node gives it up. Other chains keep a useful validity.
func TestYield(t *testing.T) {
	inOffice(t, func(t *testing.T, o *office) {
		c, d := o.own("c", 7), o.own("d", 8)
		o.owns(first, api.Owned{Chain: "c", Token: 7}, api.Owned{Chain: "d", Token: 8})
		close(c.yield)
		close(d.yield)
		synctest.Wait()
		o.ends["d"] = time.Since(o.began) + 3*time.Second
		o.owns(first, api.Owned{Chain: "c", Token: 7, Yield: true}, api.Owned{Chain: "d", Token: 8, Yield: true})
		o.ask(first, 0, api.OwnedChain{Chain: "c", Token: 6})
		if c.returned() {
			t.Error("another token released the chain")
		}
		o.ask(first, 0, api.OwnedChain{Chain: "c", Token: 7})
		if !c.returned() {
			t.Error("the chain was released, but is not free")
		}
		for range 29 {
			time.Sleep(100 * time.Millisecond)
			if a := o.ask(first, 0); a.ValidMS < yieldMin.Milliseconds() || time.Since(o.began)+time.Duration(a.ValidMS)*time.Millisecond > o.ends["d"] && len(a.Owned) > 0 {
				t.Fatalf("after %v: %+v; the node gives d up after %v", time.Since(o.began), a, o.ends["d"])
			}
		}
		d.end()
		if !d.returned() {
			t.Error("Own ignores its context")
		}
	})
}

// A program that ends during a hand-over has failed it, unless it never knew of the chain.
func TestDeskReportsFailedHandOver(t *testing.T) {
	for _, knew := range []bool{false, true} {
		inOffice(t, func(t *testing.T, o *office) {
			yield := make(chan struct{})
			result := make(chan error, 1)
			go func() { result <- o.desk.Own(t.Context(), holder.Ownership{Chain: "c", Token: 7, Yield: yield}) }()
			synctest.Wait()
			if knew {
				o.ask(first, 0)
			}
			close(yield)
			synctest.Wait()
			o.desk.Ended()
			if err := <-result; err == nil || (err.Error() != context.Canceled.Error()) != knew {
				t.Errorf("the program knew of the chain: %t; Own returns %v", knew, err)
			}
		})
	}
}
