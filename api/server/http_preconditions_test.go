package server

import (
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"net/url"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

// askIf sends a request with header lines such as `If-Match: "7"`, which may repeat a name.
func askIf(t *testing.T, h http.Handler, method, target, body, lines string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), method, target, strings.NewReader(body))
	for line := range strings.Lines(lines) {
		name, value, _ := strings.Cut(line, ":")
		r.Header.Add(name, strings.TrimSpace(value))
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// Every form of a condition must mean the same for chains, the configuration and contents, with every
// method, and a refused write must change nothing. Two exceptions: a chain is never 304, and creating
// one that exists is a conflict.
func TestConditions(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
	b.settle()
	ask(t, s, http.MethodPut, "/v1/chains/c/content", "abc")
	for _, c := range []struct {
		lines       string // NOW is the present ETag
		read, write int
	}{
		{`If-Match: NOW`, 200, 200},
		{`If-Match: *`, 200, 200},
		{`If-Match: "1", NOW,"a,b"`, 200, 200},
		{"If-Match: \"1\"\nIf-Match: NOW", 200, 200},
		{`If-Match: , W/"1" ,, NOW,`, 200, 200},
		{`If-Match: "99999"`, 412, 412},
		{`If-Match: "0"`, 412, 412},
		{`If-Match: "x", ""`, 412, 412},
		{`If-Match: W/NOW`, 412, 412},
		{`If-Match:`, 412, 412},
		{`If-Match: 7`, 400, 400},
		{`If-Match: "7`, 400, 400},
		{`If-Match: NOW NOW`, 400, 400},
		{`If-Match: *, NOW`, 400, 400},
		{`If-None-Match: NOW`, 304, 412},
		{`If-None-Match: *`, 304, 412},
		{`If-None-Match: "1", W/NOW`, 304, 412},
		{"If-None-Match: \"1\"\nIf-None-Match: NOW", 304, 412},
		{`If-None-Match: "1", "x"`, 200, 200},
		{`If-None-Match: 7`, 200, 400},
		{"If-Match: NOW\nIf-None-Match: \"1\"", 200, 200},
		{"If-Match: NOW\nIf-None-Match: *", 304, 412},
		{"If-Match: \"99999\"\nIf-None-Match: NOW", 412, 412},
	} {
		b.must(fsm.NewPutChain("d", placement.Spec{Desired: 1}))
		for _, r := range []struct{ method, path, body string }{
			{"GET", "/v1/chains/d", ""},
			{"HEAD", "/v1/chains/d", ""},
			{"PUT", "/v1/chains/d", `{"spec":{"desired":2}}`},
			{"DELETE", "/v1/chains/d", `{"reason":"x"}`},
			{"GET", "/v1/config", ""},
			{"PATCH", "/v1/config", `{"cooldown":"7m"}`},
			{"PUT", "/v1/config", `{}`},
			{"GET", "/v1/chains/c/content", ""},
			{"HEAD", "/v1/chains/c/content", ""},
			{"PUT", "/v1/chains/c/content", c.lines},
		} {
			want, before := c.write, ask(t, s, http.MethodGet, r.path, "").Header().Get("ETag")
			if r.body == "" {
				want = c.read
			}
			if want == http.StatusNotModified && r.path == "/v1/chains/d" {
				want = http.StatusOK
			}
			if c.lines == "If-None-Match: *" && r.method == http.MethodPut && r.path == "/v1/chains/d" {
				want = http.StatusConflict
			}
			w := askIf(t, s, r.method, r.path, r.body, strings.ReplaceAll(c.lines, "NOW", before))
			changed := ask(t, s, http.MethodGet, r.path, "").Header().Get("ETag") != before
			if w.Code != want || changed != (r.body != "" && want == http.StatusOK) {
				t.Errorf("%s %s, %q: status %d, want %d; changed: %t; %s", r.method, r.path, c.lines, w.Code, want, changed, w.Body)
			}
		}
	}
}

// What does not exist, or has no ETag, matches no tag. A 404 comes before the conditions.
func TestConditionsWithoutTag(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
	b.settle()
	for _, c := range []struct {
		method, path, body, lines string
		status                    int
		code                      api.Code
	}{
		{"GET", "/v1/chains/none", "", `If-Match: "1"`, 404, api.UnknownChain},
		{"DELETE", "/v1/chains/none?reason=x", "", `If-Match: *`, 404, api.UnknownChain},
		{"PUT", "/v1/chains/none/content", "x", `If-Match: *`, 404, api.UnknownChain},
		{"PUT", "/v1/chains/none", `{"spec":{}}`, `If-Match: *`, 412, api.StaleGeneration},
		{"PUT", "/v1/chains/c", `{"spec":{}}`, `If-None-Match: *`, 409, api.Exists},
		{"PUT", "/v1/chains/c/content", "x", `If-Match: *`, 412, api.StaleContent},
		{"PUT", "/v1/chains/c/content", "x", `If-None-Match: "1"`, 200, ""},
		{"PUT", "/v1/chains/new", `{"spec":{}}`, `If-None-Match: "1"`, 201, ""},
		{"POST", "/v1/nodes/n1/cordon", "", `If-Match: "1"`, 412, api.StaleGeneration},
		{"GET", "/v1/nodes", "", `If-Match: *`, 200, ""},
	} {
		w := askIf(t, s, c.method, c.path, c.body, c.lines)
		if w.Code != c.status || w.Header().Get(api.HeaderCode) != string(c.code) {
			t.Errorf("%s %s, %s: %d %s; want %d %s", c.method, c.path, c.lines, w.Code, w.Body, c.status, c.code)
		}
	}
}

// overtaken is a Writer that lets another write come first, once.
type overtaken struct {
	Writer
	first func()
}

func (o *overtaken) Propose(ctx context.Context, ops ...fsm.Op) ([]fsm.Result, error) {
	if first := o.first; first != nil {
		o.first = nil
		first()
	}
	return o.Writer.Propose(ctx, ops...)
}

// A condition must hold when the write is applied, also if another write comes between its evaluation
// and the commit. A retry must get the first answer, although the condition no longer holds.
func TestConditionsAreAtomic(t *testing.T) {
	change := fsm.NewPutChain("c", placement.Spec{Desired: 3})
	for _, c := range []struct {
		lines  string
		first  fsm.Body
		status int
	}{
		{`If-Match: "1", NOW`, nil, 200},
		{`If-Match: "1", NOW`, change, 412},
		{`If-Match: *`, change, 200},
		{`If-Match: *`, &fsm.DeleteChain{Chain: "c"}, 412},
	} {
		b, writer := newBackend(t), new(overtaken)
		_, s := b.serve("n1", func(cfg *Config) { writer.Writer, cfg.Writer = cfg.Writer, writer })
		b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
		if c.first != nil {
			writer.first = func() { b.must(c.first) }
		}
		now := ask(t, s, http.MethodGet, "/v1/chains/c", "").Header().Get("ETag")
		lines := strings.ReplaceAll(c.lines, "NOW", now) + "\nIdempotency-Key: k"
		w := askIf(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"desired":2}}`, lines)
		chain := b.m.View().Chain("c")
		if applied := chain != nil && chain.Spec.Desired == 2; w.Code != c.status || applied != (w.Code == http.StatusOK) {
			t.Errorf("%s after %T: status %d, want %d; applied: %t", c.lines, c.first, w.Code, c.status, applied)
		}
		if chain != nil {
			b.must(fsm.NewPutChain("c", placement.Spec{Desired: 4}))
		}
		before := b.m.View().Revision
		again := askIf(t, s, http.MethodPut, "/v1/chains/c", `{"spec":{"desired":2}}`, lines)
		if again.Code != w.Code || again.Header().Get("ETag") != w.Header().Get("ETag") || b.m.View().Revision != before {
			t.Errorf("%s after %T: the retry got %d %s", c.lines, c.first, again.Code, again.Body)
		}
	}
}

// An upload that is refused unread must leave no trace, so its retry names a newer revision
// (docs/internals/rules.md#s20).
func TestRetryOfUnreadUpload(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	for _, id := range []placement.ChainID{"c", "d"} {
		b.must(fsm.NewPutChain(id, placement.Spec{Desired: 1}))
		before := b.m.View().Revision
		w := askIf(t, s, http.MethodPut, "/v1/chains/c/content", "abc", "If-Match: *\nIdempotency-Key: k")
		if at := w.Header().Get(api.HeaderRevision); w.Code != http.StatusPreconditionFailed || at != fmt.Sprint(before) {
			t.Errorf("status %d at revision %s, want 412 at %d", w.Code, at, before)
		}
		if v := b.m.View(); v.Revision != before || v.Answered("k") {
			t.Error("the refusal has changed the state")
		}
	}
}

// No cache may answer for the API, and the headers of each status must be there, with references that
// stay below the path of a proxy.
func TestStandardHeaders(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	b.must(fsm.NewPutChain("c", placement.Spec{Desired: 1}))
	b.settle()
	etag := ask(t, s, http.MethodPut, "/v1/chains/c/content", "0123456789").Header().Get("ETag")
	for _, c := range []struct {
		method, path, body, lines string
		status                    int
		name, want                string
	}{
		{"GET", "/v1/chains/c", "", "", 200, "Cache-Control", "no-store"},
		{"GET", "/v1/nodes", "", "", 200, "Cache-Control", "no-store"},
		{"GET", "/readyz", "", "", 200, "Cache-Control", "no-store"},
		{"GET", "/v1/chains/none", "", "", 404, "Cache-Control", "no-store"},
		{"GET", "/v1/chains/c/content", "", "If-None-Match: " + etag, 304, "Cache-Control", "no-cache, no-transform"},
		{"GET", "/v1/chains/c/content", "", "Range: bytes=10-", 416, "Cache-Control", "no-store"},
		{"GET", "/v1/chains/c/content", "", "Range: bytes=-0", 416, "Content-Range", "bytes */10"},
		{"GET", "/v1/chains/c/content", "", "Range: bytes=2-3\nIf-Range: " + etag, 206, "Content-Length", "2"},
		{"GET", "/v1/chains/c/content", "", "Range: bytes=2-3\nIf-Range: W/" + etag, 200, "Content-Length", "10"},
		{"HEAD", "/v1/chains/c/content", "", "Range: bytes=2-3", 200, "Content-Length", "10"},
		{"HEAD", "/v1/events", "", "", 200, "X-Accel-Buffering", "no"},
		{"GET", "/v1/nodes", "", "Accept: text/html", 200, "Content-Type", "application/json"},
		{"POST", "/v1/chains/c", "", "", 405, "Allow", "GET, HEAD, PUT, DELETE"},
		{"GET", "/", "", "", 302, "Location", "/below/ui/"},
		{"GET", "/debug/pprof", "", "", 302, "Location", "/below/debug/pprof/"},
		{"GET", "/ui", "", "", 302, "Location", "/below/ui/"},
		{"PUT", "/v1/chains/d", `{"spec":{}}`, "Content-Type: application/json; charset=UTF-8", 201, "Location", "/below/v1/chains/d"},
	} {
		w := askIf(t, s, c.method, c.path, c.body, c.lines)
		got := w.Header().Get(c.name)
		if c.name == "Location" {
			to, _ := (&url.URL{Path: "/below" + c.path}).Parse(got)
			got = to.Path
		}
		if w.Code != c.status || got != c.want {
			t.Errorf("%s %s, %q: %d with %s %q, want %d with %q", c.method, c.path, c.lines, w.Code, c.name, got, c.status, c.want)
		}
	}
}
