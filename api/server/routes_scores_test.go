package server

import (
	"encoding/json"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/google/go-cmp/cmp"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// push puts rows, given as JSON without the brackets, for the source s.
func push(t *testing.T, h http.Handler, rows string, headers ...string) api.ScoresPut {
	t.Helper()
	w := ask(t, h, http.MethodPut, "/v1/scores/s", `{"rows":[`+rows+`]}`, headers...)
	return into[api.ScoresPut](t, w, http.StatusOK)
}

func scoreTables(t *testing.T, h http.Handler) []api.ScoreTable {
	t.Helper()
	return into[api.ScoreTables](t, ask(t, h, http.MethodGet, "/v1/scores", ""), http.StatusOK).Tables
}

// A table is put through a follower, renewed in any order of its rows, listed and cleared. A retry of either
// write changes nothing.
func TestScoresRoutes(t *testing.T) {
	b := newPlanBackend(t)
	b.listen("n1")
	follower, s := b.serve("n2")
	transport := &http.Transport{}
	t.Cleanup(transport.CloseIdleConnections)
	follower.transport = transport
	const node, zone = `{"node":"n1","score":0}`, `{"chain":"*","zone":"b","score":0.25}`
	first := push(t, s, node+","+zone+","+node, api.HeaderIdempotencyKey, "put")
	if first.Rows != 2 || first.Unchanged || first.TTL != api.Duration(10*time.Minute) || len(first.Warnings) > 0 {
		t.Errorf("the first put got %+v", first)
	}
	again := push(t, s, zone+","+node)
	batch, err := fsm.DecodeBatch(b.last)
	if err != nil {
		t.Fatal(err)
	}
	if _, small := batch.Ops[0].Body.(*fsm.RenewScores); !small || !again.Unchanged {
		t.Errorf("the same rows got %+v, and the log has %T", again, batch.Ops[0].Body)
	}
	want := []api.ScoreTable{{
		Source: "s", Put: api.ClusterTime(b.now), Expires: api.ClusterTime(b.now.Add(10 * time.Minute)), Warnings: []string{},
		Rows: []api.ScoreRow{{Chain: "*", Zone: "b", Score: 0.25}, {Chain: "*", Node: "n1"}},
	}}
	if diff := cmp.Diff(want, scoreTables(t, s)); diff != "" {
		t.Errorf("tables (-want +got):\n%s", diff)
	}
	for range 2 {
		into[api.Done](t, ask(t, s, http.MethodDelete, "/v1/scores/s", "", api.HeaderIdempotencyKey, "clear"), http.StatusOK)
	}
	retry := push(t, s, node+","+zone+","+node, api.HeaderIdempotencyKey, "put")
	if got := scoreTables(t, s); len(got) > 0 || retry.Revision != first.Revision {
		t.Errorf("a late retry got %+v, and left %+v", retry, got)
	}
	refusedWith(t, ask(t, s, http.MethodDelete, "/v1/scores/s", ""), api.NotFound, "")
}

// A put that looks unchanged still counts if another one overtakes it.
func TestRenewalOvertaken(t *testing.T) {
	b := newPlanBackend(t)
	writer := new(overtaken)
	n, s := b.serve("n1", func(c *Config) { c.Writer = writer })
	writer.Writer = n
	const rows = `{"node":"n1","score":1}`
	push(t, s, rows)
	writer.first = func() { b.must(fsm.NewPutScores("s", nil, time.Hour)) }
	if got := push(t, s, rows); got.Unchanged || len(scoreTables(t, s)[0].Rows) != 1 {
		t.Errorf("the put got %+v, and left %+v", got, scoreTables(t, s))
	}
}

// A bad put names its row and field, and changes nothing.
func TestBadScores(t *testing.T) {
	b := newPlanBackend(t)
	_, s := b.serve("n1")
	const good = `{"node":"n2","score":1}`
	push(t, s, good)
	before := b.m.View().Revision
	for row, field := range map[string]string{
		`{"node":"n1","score":1.0000001}`:         "score",
		`{"node":"n1","score":-0.1}`:              "score",
		`{"node":"n1"}`:                           "score",
		`{"node":"n1","score":null}`:              "score",
		`{"node":"n1","score":"1"}`:               "score",
		`{"chain":"*","node":"n2","score":0.5}`:   "score",
		`{"score":1}`:                             "node",
		`{"node":"n1","zone":"a","score":1}`:      "node",
		`{"zone":"a\n","score":1}`:                "zone",
		`{"chain":"web-*","node":"n1","score":1}`: "chain",
		`{"chain":"=x","node":"n1","score":1}`:    "chain",
		`{"host":"n1","score":1}`:                 "host",
	} {
		rows := "[" + good + "," + row + "]"
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/scores/s", `{"rows":`+rows+`}`), api.Invalid, "rows[1]."+field)
		w := ask(t, s, http.MethodPost, "/v1/plan", `{"scores":{"s":`+rows+`}}`)
		refusedWith(t, w, api.Invalid, "scores.s[1]."+field)
	}
	for body, field := range map[string]string{
		`{}`: "rows", `{"rows":[],"ttl":"0s"}`: "ttl", `{"rows":[],"ttl":"366d"}`: "ttl",
		`{"rows":[` + good + `],"ttl":"-1m"}`: "ttl",
	} {
		refusedWith(t, ask(t, s, http.MethodPut, "/v1/scores/s", body), api.Invalid, field)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/scores/a%20b", `{"rows":[]}`), api.Invalid, "source")
	if got := b.m.View().Revision; got != before {
		t.Errorf("the revision went from %d to %d", before, got)
	}
}

// The most rows are accepted with long ids, unless they name so many chains that no entry holds them.
func TestLargeScores(t *testing.T) {
	_, s := newPlanBackend(t).serve("n1")
	body := func(rows, chains, idLength int) string {
		var req api.ScoresRequest
		for i := range rows {
			req.Rows = append(req.Rows, api.ScoreRow{
				Chain: fmt.Sprintf("%0*d", idLength, i%chains), Node: fmt.Sprintf("%064d", i/chains), Score: 0.123456,
			})
		}
		text, err := json.Marshal(req)
		if err != nil {
			t.Fatal(err)
		}
		return string(text)
	}
	const most = api.ScoreRowsMax
	for _, fits := range []string{body(most, 1000, placement.ChainIDMax), body(most, most, 36)} {
		if got := into[api.ScoresPut](t, ask(t, s, http.MethodPut, "/v1/scores/s", fits), http.StatusOK); got.Rows != most {
			t.Errorf("%d rows were stored", got.Rows)
		}
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/scores/s", body(most, most, placement.ChainIDMax)), api.TooLarge, "")
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/scores/s", body(most+1, 1000, 8)), api.Invalid, "rows")
}

// The status warns of a table that is about no chain, or no node or scored worker, and gives notice of an empty one.
func TestScoresWithoutEffect(t *testing.T) {
	f := newRooms(t, 2, placement.PoolSettings{})
	f.must(fsm.PutPool{Pool: "jobs", Slots: 1}.WithSettings(placement.PoolSettings{Scored: true}))
	f.hire("jobs", "gpu1", "cloud")
	f.hire("rooms", "w9", "edge")
	f.must(fsm.NewPutChain("web", placement.Spec{Desired: 1, Labels: placement.Labels{{Key: "team", Value: "blue"}}}))
	const gone = `{"chain":"gone","node":"n1","score":1}`
	const unmatched = "warning scores-unmatched"
	for _, c := range []struct{ rows, want string }{
		{``, "notice scores-empty"},
		{`{"node":"10.0.0.1","score":1},{"zone":"x","score":1}`, unmatched},
		{`{"node":"w9","score":1},{"zone":"edge","score":1}`, unmatched},
		{`{"node":"10.0.0.1","score":1},{"node":"n2","score":1}`, ""},
		{gone, unmatched},
		{gone + `,{"chain":"team=red","node":"n1","score":1}`, unmatched},
		{gone + `,{"chain":"team=blue","node":"n1","score":1}`, ""},
		{gone + `,{"chain":"web","node":"n1","score":1}`, ""},
		{gone + `,{"chain":"jobs-0","node":"gpu1","score":1}`, ""},
		{gone + `,{"node":"n1","score":1}`, ""},
		{`{"zone":"a","score":1}`, ""},
		{`{"node":"gpu1","score":1}`, ""},
		{`{"zone":"cloud","score":1}`, ""},
	} {
		_, s := f.serve("n1") // a server caches its overview
		push(t, s, c.rows)
		o := into[api.Overview](t, ask(t, s, http.MethodGet, "/v1/overview", ""), http.StatusOK)
		got := ""
		for _, x := range o.Status.Findings {
			if strings.HasPrefix(x.Kind, "scores-") {
				got += x.Severity + " " + x.Kind
			}
		}
		if got != c.want {
			t.Errorf("%s: the status has %q, want %q", c.rows, got, c.want)
		}
	}
}

// A put, the list and a plan warn of the rows that have no effect.
func TestScoreWarnings(t *testing.T) {
	f := newRooms(t, 2, placement.PoolSettings{})
	f.must(fsm.PutPool{Pool: "jobs", Slots: 1}.WithSettings(placement.PoolSettings{Scored: true}))
	f.hire("jobs", "w1", "cloud")
	f.must(fsm.NewPutChain("web", placement.Spec{Desired: 1, Labels: placement.Labels{{Key: "team", Value: "blue"}}}))
	scorer := ""
	_, s := f.serve("n1", func(c *Config) {
		c.Scorers = func() map[placement.NodeID]string { return map[placement.NodeID]string{"n1": scorer} }
	})
	const known = `{"chain":"team=blue","node":"n1","score":1},{"chain":"web","zone":"a","score":1},` +
		`{"chain":"jobs-0","node":"w1","score":1},{"zone":"cloud","score":1}`
	for _, c := range []struct {
		scorer, rows string
		want         []string
	}{
		{"built-in with gpu", known, []string{}},
		{"gpu", known, []string{`the leader's scorer "gpu" ignores pushed scores`}},
		{"built-in", "", []string{"the table has no rows, so this source has no opinion"}},
		{
			"built-in",
			`{"chain":"team=red","node":"n1:9100","score":1},{"chain":"mail","zone":"x","score":1},{"node":"n9","score":1}`,
			[]string{
				"unknown nodes: n1:9100 and n9", "unknown zones: x", "unknown chains: mail",
				"labels that no chain has: team=red",
			},
		},
		{"built-in", `{"chain":"rooms-0","node":"w0","score":1}`, []string{
			"workers in pools that ignore scores, because their placement is not scorer: w0",
			"chains in pools that ignore scores, because their placement is not scorer: rooms-0",
		}},
	} {
		scorer = c.scorer
		plan := into[api.Plan](t, ask(t, s, http.MethodPost, "/v1/plan", `{"scores":{"s":[`+c.rows+`]}}`), http.StatusOK)
		planned := list(plan.Warnings, func(w string) string { return strings.TrimPrefix(w, "source s: ") })
		for _, got := range [][]string{planned, push(t, s, c.rows).Warnings, scoreTables(t, s)[0].Warnings} {
			if !slices.Equal(got, c.want) {
				t.Errorf("%s: the warnings are %q, want %q", c.rows, got, c.want)
			}
		}
	}
}

// A table expires without a log entry. The list, the findings and the metrics show it.
func TestScoresExpire(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		start := time.Now()
		_, s := newPlanBackend(t).serve("n1", func(c *Config) {
			c.ClusterTime = func(v *fsm.View) placement.Time { return v.Now.Add(time.Since(start)) }
		})
		push(t, s, `{"node":"n1","score":1}`)
		for _, left := range []int{600, 0, -600} {
			o := into[api.Overview](t, ask(t, s, http.MethodGet, "/v1/overview", ""), http.StatusOK)
			found := slices.ContainsFunc(o.Status.Findings, func(f api.Finding) bool { return f.Kind == "scores-expired" })
			if expired := scoreTables(t, s)[0].Expired; expired != (left <= 0) || found != expired {
				t.Errorf("with %d s left, expired is %t, and the findings are %+v", left, expired, o.Status.Findings)
			}
			metrics := ask(t, s, http.MethodGet, "/metrics", "").Body.String()
			for _, line := range []string{`rows{source="s"} 1`, fmt.Sprintf(`expiry_seconds{source="s"} %d`, left)} {
				if !strings.Contains(metrics, "\nholdfast_pushed_scores_"+line+"\n") {
					t.Errorf("the metrics lack %s", line)
				}
			}
			time.Sleep(10 * time.Minute)
		}
	})
}

// Below their feature level, scores and evict_after are refused, and nothing of them gets into the log.
func TestScoresNeedLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b := newBackend(t)
		b.must(&fsm.RaiseLevel{Level: feature.Steady - 1})
		_, s := b.serve("n1")
		before := b.index
		for _, r := range [][3]string{
			{http.MethodPut, "/v1/scores/s", `{"rows":[]}`},
			{http.MethodDelete, "/v1/scores/s", ""},
			{http.MethodPost, "/v1/plan", `{"scores":{"s":[]}}`},
			{http.MethodPatch, "/v1/config", `{"evict_after":"1m"}`},
		} {
			refusedWith(t, ask(t, s, r[0], r[1], r[2]), api.Unsupported, "")
		}
		_, follower := b.serve("n2") // it does not ask the leader, which may not know the route
		refusedWith(t, ask(t, follower, http.MethodPut, "/v1/scores/s", `{"rows":[]}`), api.Unsupported, "")
		if b.index != before {
			t.Error("a refused request is in the log")
		}
		w := ask(t, s, http.MethodPatch, "/v1/config", `{"evict_after":"0s"}`)
		if got := into[api.Config](t, w, http.StatusOK).EvictAfter; got != "" {
			t.Errorf("the configuration has evict_after %s, which an older leader would refuse", got)
		}
	})
}

// evict_after can be set and reset, and survives the writes of a program that does not know it.
func TestEvictAfterSetting(t *testing.T) {
	_, s := newPlanBackend(t).serve("n1")
	for value, want := range map[string]string{`"0"`: "0s", `"2 h"`: "2h0m0s", `null`: "0s"} {
		ask(t, s, http.MethodPatch, "/v1/config", `{"evict_after":"1m"}`)
		ask(t, s, http.MethodPatch, "/v1/config", `{"evict_after":`+value+`}`)
		ask(t, s, http.MethodPatch, "/v1/config", `{"cooldown":"1m"}`)
		put := into[api.Config](t, ask(t, s, http.MethodPut, "/v1/config", `{"moves_max":70}`), http.StatusOK)
		if put.EvictAfter != want {
			t.Errorf("%s became %s, want %s", value, put.EvictAfter, want)
		}
	}
	for _, value := range []string{`"-1s"`, `""`, `5`, `"soon"`, `"9999h"`} {
		refusedWith(t, ask(t, s, http.MethodPatch, "/v1/config", `{"evict_after":`+value+`}`), api.Invalid, "evict_after")
	}
}

// The same for evict_share.
func TestEvictShareSetting(t *testing.T) {
	_, s := newPlanBackend(t).serve("n1")
	for value, want := range map[string]float64{"0.05": 0.05, "1": 1, "null": 1} {
		ask(t, s, http.MethodPatch, "/v1/config", `{"evict_share":0.5}`)
		ask(t, s, http.MethodPatch, "/v1/config", `{"evict_share":`+value+`}`)
		ask(t, s, http.MethodPatch, "/v1/config", `{"cooldown":"1m"}`)
		put := into[api.Config](t, ask(t, s, http.MethodPut, "/v1/config", `{"moves_max":70}`), http.StatusOK)
		if put.EvictShare != want {
			t.Errorf("%s became %v, want %v", value, put.EvictShare, want)
		}
	}
	for _, value := range []string{"0", "-0.1", "5", `"few"`} {
		refusedWith(t, ask(t, s, http.MethodPatch, "/v1/config", `{"evict_share":`+value+`}`), api.Invalid, "evict_share")
	}
}
