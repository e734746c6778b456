package server

import (
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// Status, overview and metrics show the moves of the last hour, and a finding if they are futile. All of
// it ends after an hour without any log entry. The test moves one copy back and forth.
func TestLastHour(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: fsm.Level})
		start := time.Now()
		_, s := b.serve("n1", func(c *Config) {
			c.ClusterTime = func(v *fsm.View) placement.Time { return v.Now.Add(time.Since(start)) }
		})
		into[api.Config](t, ask(t, s, http.MethodPatch, "/v1/config", `{"return_ban_cooldowns":0}`), http.StatusOK)
		b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1, SizeBytes: 1024, Cooldown: new(time.Duration)}))
		b.settle()
		for range 10 {
			c := b.m.View().Chain("c")
			d := placement.Decision{
				Kind: placement.KindOpenMove, Cause: placement.CauseBalance, Mode: placement.PlaceFirst,
				Chain: c.ID, ChainRevision: c.Revision, From: c.Holders[0].Node, To: "n1", ScoreTo: placement.ScoreOne,
			}
			d.Source = d.From
			if d.From == d.To {
				d.To = "n2"
			}
			b.must(fsm.NewDecide(d))
			b.settle()
		}

		check := func(want api.Churn, futile bool, doing string, metrics ...string) {
			t.Helper()
			o := into[api.Overview](t, ask(t, s, http.MethodGet, "/v1/overview", ""), http.StatusOK)
			direct := into[api.ClusterStatus](t, ask(t, s, http.MethodGet, "/v1/status", ""), http.StatusOK)
			for _, status := range []api.ClusterStatus{direct, o.Status} {
				found := slices.ContainsFunc(status.Findings, func(f api.Finding) bool {
					return f.Kind == "moves-futile" && f.Chain == "c"
				})
				if status.LastHour == nil || *status.LastHour != want || found != futile {
					t.Errorf("the last hour has %+v, want %+v; findings: %+v", status.LastHour, want, status.Findings)
				}
			}
			if !strings.HasSuffix(o.Summary.Doing.Detail, doing) {
				t.Errorf("the page says %q, want it to end with %q", o.Summary.Doing.Detail, doing)
			}
			text := ask(t, s, http.MethodGet, "/metrics", "").Body.String()
			for _, line := range metrics {
				if !strings.Contains(text, line+"\n") {
					t.Errorf("no %s in\n%s", line, text)
				}
			}
		}
		check(api.Churn{Moves: 10, Bytes: 10240}, true, "In the last hour: 10 moves, 10.0 KiB.",
			"holdfast_last_hour_moves 10", "holdfast_last_hour_moved_bytes 10240")
		time.Sleep(time.Hour) // of simulated time, so that the moves expire
		check(api.Churn{}, false, "No copy is being made or moved.",
			"holdfast_last_hour_moves 0", "holdfast_last_hour_moved_bytes 0")
	})
}

// A cluster that does not count moves yet must not claim that there were none.
func TestLastHourNeedsLevel(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: feature.Steady - 1})
	_, s := b.serve("n1")
	for _, path := range []string{"/v1/status", "/v1/overview", "/metrics"} {
		if body := ask(t, s, http.MethodGet, path, "").Body.String(); strings.Contains(body, "last_hour") {
			t.Errorf("%s has the last hour:\n%s", path, body)
		}
	}
}
