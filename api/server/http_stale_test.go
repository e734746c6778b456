package server

import (
	"net/http"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
)

// Without a leader, no gauge counts a chain as healthy, and every read is marked.
func TestMetricsWithoutLeader(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n2")
	b.setLeader("")
	text := ask(t, s, http.MethodGet, "/metrics", "").Body.String()
	for _, want := range []string{"\nholdfast_state_stale 1", `{health="healthy"} NaN`, `{state="alive"} NaN`} {
		if !strings.Contains(text, want) {
			t.Errorf("the metrics lack %s", want)
		}
	}
	if h := ask(t, s, http.MethodGet, "/v1/chains?consistency=stale", "").Header(); h.Get(api.HeaderStale) == "" {
		t.Errorf("a list is not marked: %v", h)
	}
	for _, list := range []string{"chains", "nodes", "moves", "pools", "audit", "decisions", "nodes/n1/orphans"} {
		if fetch[struct{ Stale string }](t, s, "/v1/"+list+"?consistency=stale").Stale == "" {
			t.Errorf("the body of the list of %s is not marked", list)
		}
	}
	if got := fetch[api.Story](t, s, "/v1/history").Episodes; len(got) != 1 || got[0].Until != nil {
		t.Errorf("the history has %+v, want an outage that goes on", got)
	}
}
