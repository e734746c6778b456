package server

import (
	"fmt"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/scoring"
	scorerguard "github.com/holdfast-cluster/holdfast/internal/scoring/guard"
	"github.com/holdfast-cluster/holdfast/placement"
	"github.com/holdfast-cluster/holdfast/scheduler"
)

// scoreFunc is a Decider with a user's scorer.
type scoreFunc func(*placement.Chain, *placement.Node) (float64, bool)

func (f scoreFunc) DecideInput(v *fsm.View) scheduler.Input {
	return scheduler.Input{
		View: &v.View, Now: v.Now, Config: v.Config, Scorer: &scheduler.Custom{Score: f}, Watch: &scoring.Watch{},
	}
}

// newLowBackend returns a cluster with the chains c0 to c3, each on all three nodes, so that no copy can move.
func newLowBackend(t *testing.T) *backend {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: fsm.Level})
	for i := range 4 {
		b.must(fsm.NewPutChain(placement.ChainID(fmt.Sprint("c", i)), placement.Spec{Desired: 3}))
	}
	b.settle()
	return b
}

func balanceAt(t *testing.T, s *Server) *api.Balance {
	t.Helper()
	return fetch[api.ClusterStatus](t, s, "/v1/status").Balance
}

// Pushed scores below the floor show at once in the status, the overview, the metrics and the list, and so does
// a cooldown. They are no finding.
func TestBelowFloorIsSeen(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newLowBackend(t)
		_, s := b.serve("n1")
		if got := balanceAt(t, s); got != nil {
			t.Fatalf("a cluster at rest has %+v", got)
		}
		push := func(rows string) {
			t.Helper()
			if w := ask(t, s, http.MethodPut, "/v1/scores/test", `{"rows":[`+rows+`]}`); w.Code != http.StatusOK {
				t.Fatal(w.Body)
			}
		}
		b.must(fsm.NewPutChain("moved", placement.Spec{Desired: 1}))
		b.settle()
		push(fmt.Sprintf(`{"chain":"moved","node":%q,"score":0.1}`, b.m.View().Chain("moved").Holders[0].Node))
		for _, d := range scheduler.Decide(b.input(b.m.View())).Decisions { // settle does not balance
			b.must(fsm.NewDecide(d))
		}
		b.settle()
		holder := string(b.m.View().Chain("moved").Holders[0].Node)
		push(`{"chain":"c1","node":"n2","score":0.3},{"chain":"c3","node":"n2","score":0.4},` +
			`{"chain":"moved","node":"` + holder + `","score":0.25}`)

		lowest := api.LowCopy{Chain: "moved", Node: holder, Score: 0.25, Floor: 0.5, WaitsFor: "cooldown"}
		got := balanceAt(t, s)
		if got == nil {
			t.Fatal("the status has no count")
		}
		want := &api.Balance{
			BelowFloor: 3, WaitFor: map[string]int{"gap": 2, "cooldown": 1}, Lowest: &lowest, InCooldown: 1,
			CountedAt: got.CountedAt,
		}
		if diff := cmp.Diff(want, got); diff != "" {
			t.Errorf("status (-want +got):\n%s", diff)
		}
		o := fetch[api.Overview](t, s, "/v1/overview")
		doing := "3 copies are below the floor: 1 waits for the cooldown to end, 2 wait for a node that can take " +
			"it and is better by the gap. The lowest is moved on " + holder + ", with 0.25. 1 chain is in cooldown."
		if len(o.Status.Findings) > 0 || o.Summary.Headline.Title != "No fault, but 3 copies are below the floor." ||
			o.Summary.Doing.Title != "Waiting." || !strings.HasPrefix(o.Summary.Doing.Detail, doing) {
			t.Errorf("the page says %+v, with findings %+v", o.Summary, o.Status.Findings)
		}
		metrics := ask(t, s, http.MethodGet, "/metrics", "").Body.String()
		for _, line := range []string{
			`copies_below_floor{waits_for="gap"} 2`, `copies_below_floor{waits_for="ban"} 0`,
			"below_floor_lowest_score 0.25", "score_floor 0.5", "chains_in_cooldown 1",
		} {
			if !strings.Contains(metrics, "\nholdfast_"+line+"\n") {
				t.Errorf("the metrics lack %s", line)
			}
		}

		for query, want := range map[string]string{
			"":                  "c1 gap, c3 gap, moved cooldown, next ",
			"&limit=1":          "c1 gap, next c1",
			"&limit=1&after=c1": "c3 gap, next c3",
			"&prefix=c&limit=2": "c1 gap, c3 gap, next ",
			"&health=under":     "next ",
		} {
			list, got := fetch[api.ChainList](t, s, "/v1/chains?below_floor=true"+query), ""
			for _, c := range list.Chains {
				got += c.ID + " " + c.BelowFloor[0].WaitsFor + ", "
			}
			if got += "next " + string(list.Next); got != want {
				t.Errorf("%q lists %q, want %q", query, got, want)
			}
		}
		for _, query := range []string{"perhaps", "true&since=1", "true&at=1s"} {
			refusedWith(t, ask(t, s, http.MethodGet, "/v1/chains?below_floor="+query, ""), api.Invalid, "below_floor")
		}
	})
}

// The scorer is asked again only after a change or a few seconds. A slow one gets its rest, and no status waits
// for it for longer than countWait.
func TestCountsAreRare(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var calls, delay atomic.Int64
		b := newLowBackend(t)
		_, s := b.serve("n1", func(c *Config) {
			c.Decider = scoreFunc(func(*placement.Chain, *placement.Node) (float64, bool) {
				calls.Add(1)
				time.Sleep(time.Duration(delay.Load()))
				return 0.1, true
			})
		})
		defer s.Close()
		expect := func(when string, asks bool, wait time.Duration) {
			t.Helper()
			before, began := calls.Load(), time.Now()
			got := balanceAt(t, s)
			if got.BelowFloor != 12 || (calls.Load() > before) != asks || time.Since(began) != wait {
				t.Errorf("%s: %+v after %d calls and %v", when, got, calls.Load()-before, time.Since(began))
			}
		}
		expect("at first", true, 0)
		expect("in the same state", false, 0)
		b.must(&fsm.SetFreeze{})
		expect("after a change", true, 0)

		time.Sleep(countFresh)
		delay.Store(int64(90 * time.Millisecond)) // 1.08 s for all copies
		expect("with a slow scorer", true, countWait)
		expect("while that count runs", false, 0)
		time.Sleep(15 * time.Second)
		expect("during the rest", false, 0)
		time.Sleep(10 * time.Second)
		expect("after the rest", true, countWait)
		began := time.Now()
		s.Close()
		if took := time.Since(began); took > time.Duration(delay.Load()) {
			t.Errorf("Close took %v, longer than one call", took)
		}
	})
}

// A scorer that hangs or panics makes the count unknown, until it works again. It keeps neither a status nor Close
// waiting for long.
func TestCountWithBrokenScorer(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var trouble atomic.Value
		release := make(chan struct{})
		defer close(release)
		_, s := newLowBackend(t).serve("n1", func(c *Config) {
			c.Decider = scoreFunc(func(*placement.Chain, *placement.Node) (float64, bool) {
				switch trouble.Load() {
				case "hang":
					<-release
				case "panic":
					panic("no table")
				}
				return 0.1, true
			})
		})
		for _, step := range []struct{ trouble, unknown string }{
			{"panic", "panicked: no table"}, {"", ""}, {"hang", "has not returned"}, {"", ""},
		} {
			trouble.Store(step.trouble)
			began := time.Now()
			balanceAt(t, s)
			if took := time.Since(began); took > countWait {
				t.Errorf("%q: the status took %v", step.trouble, took)
			}
			time.Sleep(2500 * time.Millisecond)
			got, list := balanceAt(t, s), ask(t, s, http.MethodGet, "/v1/chains?below_floor=true", "")
			known := step.unknown == ""
			if got == nil || !strings.Contains(got.Unknown, step.unknown) || (got.BelowFloor == 12) != known {
				t.Errorf("%q: the status has %+v", step.trouble, got)
			}
			if (list.Code == http.StatusOK) != known || !strings.Contains(list.Body.String(), step.unknown) {
				t.Errorf("%q: the list is %s", step.trouble, list.Body)
			}
			time.Sleep(10 * time.Second)
		}
		trouble.Store("hang")
		balanceAt(t, s)
		began := time.Now()
		s.Close()
		if took := time.Since(began); took > scorerguard.LateAfter {
			t.Errorf("Close took %v", took)
		}
	})
}
