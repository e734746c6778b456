package server

import (
	"net/http"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/internal/feature"
	"github.com/holdfast-cluster/holdfast/placement"
)

// A write with the ETag of a pool succeeds only while nobody has changed, deleted or replaced the pool.
func TestPoolETag(t *testing.T) {
	const path, put = "/v1/pools/chat", `{"on_demand":true,"chains_max":5}`
	b := newPools(t)
	_, s := b.serve("n1")
	succeeds := func(method, body string, headers ...string) (etag string) {
		t.Helper()
		got := ask(t, s, method, path, body, headers...)
		if got.Code >= http.StatusBadRequest {
			t.Fatalf("%s with %q: %d %s", method, headers, got.Code, got.Body)
		}
		return got.Header().Get("ETag")
	}
	isStale := func(method, body, etag string) {
		t.Helper()
		refusedWith(t, ask(t, s, method, path, body, "If-Match", etag), api.StaleGeneration, "")
	}
	first := succeeds(http.MethodGet, "")
	b.enlist("chat", "w") // no change of the settings
	second := succeeds(http.MethodPut, put, "If-Match", first)
	isStale(http.MethodGet, "", first)
	isStale(http.MethodPut, put, first)
	isStale(http.MethodDelete, "", first)
	succeeds(http.MethodPut, put, "If-Match", first+", "+second)
	succeeds(http.MethodDelete, "", "If-Match", second)
	isStale(http.MethodPut, put, second)
	isStale(http.MethodPut, put, "*")
	succeeds(http.MethodPut, put)
	isStale(http.MethodPut, put, second)
	succeeds(http.MethodDelete, "", "If-Match", "*")
}

// While an older server may apply the log, a pool has no ETag, and no write has a generation.
func TestPoolETagNeedsLevel(t *testing.T) {
	b := newBackend(t)
	b.must(&fsm.RaiseLevel{Level: feature.Steady - 1})
	b.must(&fsm.PutPool{Pool: "p", OnSilence: placement.SilenceStop})
	_, s := b.serve("n1")
	if etag := ask(t, s, http.MethodGet, "/v1/pools/p", "").Header().Get("ETag"); etag != "" {
		t.Errorf("the pool has the ETag %s", etag)
	}
	refusedWith(t, ask(t, s, http.MethodPut, "/v1/pools/p?timeout=10ms", `{}`, "If-Match", `"2"`), api.Unsupported, "")
}
