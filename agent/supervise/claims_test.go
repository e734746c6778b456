package supervise

import (
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
)

// watched is an office whose supervisor records when it would kill the program.
type watched struct {
	*office
	killed chan time.Duration // since the test began
}

// inWatched runs a test with the default lease, and a program that knows that it owns chain c.
func inWatched(t *testing.T, test func(t *testing.T, w *watched, c *call, revision uint64)) {
	t.Helper()
	inOffice(t, func(t *testing.T, o *office) {
		w := &watched{o, make(chan time.Duration, 100)}
		timer := time.AfterFunc(time.Hour, func() { w.killed <- time.Since(o.began) })
		defer timer.Stop()
		o.desk.cfg.Lease = func() time.Duration { return 5 * time.Second }
		o.desk.setAlarm(func(at time.Duration) {
			if timer.Stop(); at != 0 {
				timer.Reset(at - time.Since(o.began))
			}
		})
		c := o.own("c", 7)
		test(t, w, c, o.owns(first, api.Owned{Chain: "c", Token: 7}).Revision)
	})
}

// askUntilLost asks as a good program does, with any patience, until it owns nothing.
func (w *watched) askUntilLost(since uint64) (before, last uint64) {
	w.t.Helper()
	for {
		answer, err := w.desk.Ask(w.t.Context(), &api.OwnershipRequest{Process: first}, since, time.Minute)
		if err != nil {
			w.t.Fatal(err)
		}
		if time.Sleep(10 * time.Millisecond); len(answer.Owned) == 0 {
			return since, answer.Revision
		}
		since = answer.Revision
	}
}

// A program that may still act for a chain must be killed after its last answer has expired, and
// before the node's promise is over. The cause must be known.
func TestOverdueProgram(t *testing.T) {
	for cause, fault := range map[string]func(w *watched, revision uint64){
		"has stopped asking": func(*watched, uint64) {},
		"was replaced":       func(w *watched, _ uint64) { w.owns(second) },
		"has not asked again": func(w *watched, revision uint64) {
			before, _ := w.askUntilLost(revision)
			w.ask(first, before) // the last answer has not arrived
		},
	} {
		inWatched(t, func(t *testing.T, w *watched, c *call, revision uint64) {
			w.ends["c"] = w.lease // the lease is not renewed
			valid := time.Duration(w.ask(first, 0).ValidMS) * time.Millisecond
			fault(w, revision)
			at := <-w.killed
			if at < valid+400*time.Millisecond || at > w.lease-100*time.Millisecond || c.returned() {
				t.Errorf("%s: killed after %v, free %t; valid for %v, promised for %v", cause, at, c.returned(), valid, w.lease)
			}
			if why, chains := w.desk.overdue(); !strings.Contains(why, cause) || chains != 1 {
				t.Errorf("the cause is %q with %d chains, want %q", why, chains, cause)
			}
		})
	}
}

// A program must never be killed while it asks, nor when it owns nothing: after it has released its
// chain, or has confirmed that it knows of the loss.
func TestGoodProgramLives(t *testing.T) {
	for name, life := range map[string]func(w *watched, c *call, revision uint64){
		"releases": func(w *watched, c *call, revision uint64) {
			for range 100 {
				revision = w.ask(first, revision).Revision
			}
			close(c.yield)
			w.ask(first, w.ask(first, revision).Revision, api.OwnedChain{Chain: "c", Token: 7})
		},
		"loses the lease": func(w *watched, _ *call, revision uint64) {
			w.ends["c"] = w.lease
			_, last := w.askUntilLost(revision)
			w.ask(first, last)
		},
		"uses no revisions": func(w *watched, c *call, _ uint64) {
			c.end()
			synctest.Wait()
			w.owns(first)
			w.owns(first)
		},
		"never hears of a chain": func(w *watched, _ *call, _ uint64) {
			w.ask(first, 0, api.OwnedChain{Chain: "c", Token: 7})
			w.own("d", 8)
		},
	} {
		inWatched(t, func(t *testing.T, w *watched, c *call, revision uint64) {
			life(w, c, revision)
			if time.Sleep(time.Minute); len(w.killed) > 0 {
				t.Errorf("a program that %s was killed after %v", name, <-w.killed)
			}
		})
	}
}

// The desk must say that the program knows of a chain only from its answer until that expires.
func TestTold(t *testing.T) {
	inWatched(t, func(t *testing.T, w *watched, _ *call, _ uint64) {
		w.own("d", 8)
		if c, old, d := w.desk.Told("c", 7), w.desk.Told("c", 6), w.desk.Told("d", 8); !c || old || d {
			t.Errorf("told of its chain: %t, of an earlier token: %t, of a new chain: %t", c, old, d)
		}
		if time.Sleep(time.Duration(w.ask(first, 0).ValidMS) * time.Millisecond); w.desk.Told("c", 7) {
			t.Error("an answer that has expired counts")
		}
	})
}
