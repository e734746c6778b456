package server

import (
	"encoding/json"
	"html"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/fsm"
	"github.com/holdfast-cluster/holdfast/placement"
)

func getFrom(t *testing.T, h http.Handler, target, origin string) *httptest.ResponseRecorder {
	t.Helper()
	r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, target, nil)
	if origin != "" {
		r.Header.Set("Origin", origin)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// The overview has every member with the same answer as can-stop, and names the chains without a
// live copy.
func TestOverview(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	b.must(fsm.NewPutChain("solo", placement.Spec{Desired: 1}))
	b.settle()
	holder := b.m.View().Chain("solo").Holders[0].Node
	read := func() (o api.Overview) {
		t.Helper()
		s.overviews.last = nil
		if err := json.Unmarshal(getFrom(t, s, "http://10.0.0.1:7401/v1/overview", "").Body.Bytes(), &o); err != nil {
			t.Fatal(err)
		}
		return o
	}
	o := read()
	if len(o.Nodes) != 3 || o.Status.Chains.Total != 1 || len(o.Unavailable) != 0 {
		t.Fatalf("overview: %+v", o)
	}
	for _, n := range o.Nodes {
		var c api.CanStop
		if err := json.Unmarshal(getFrom(t, s, "http://10.0.0.1:7401/v1/nodes/"+n.ID+"/can-stop", "").Body.Bytes(), &c); err != nil {
			t.Fatal(err)
		}
		if n.CanStop != c.OK || n.CanStop == (n.ID == string(holder)) || n.CanStop != (n.Blocker == "") {
			t.Errorf("%s: can_stop is %v because of %q, but can-stop says %+v", n.ID, n.CanStop, n.Blocker, c)
		}
	}
	b.see(holder, placement.NodeSuspect)
	if o = read(); len(o.Unavailable) != 1 || o.Unavailable[0] != "solo" {
		t.Errorf("unavailable chains: %v, want solo", o.Unavailable)
	}
}

// Many open pages cost no more than one, but each learns at once that another node leads.
func TestOverviewIsShared(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	first := s.overview(t.Context(), b.m.View())
	s.overviews.until = time.Now().Add(time.Hour)
	b.must(fsm.NewPutChain("new", placement.Spec{Desired: 1}))
	if got := s.overview(t.Context(), b.m.View()); got.Status.Revision != first.Status.Revision {
		t.Error("the overview was computed again")
	}
	b.setLeader("n2")
	if got := s.overview(t.Context(), b.m.View()); got.Status.Leader == nil || got.Status.Leader.Node != "n2" ||
		got.Status.Chains.Total != 1 {
		t.Errorf("after an election, the overview is %+v", got.Status)
	}
}

// Every node serves the page, with the overview in it unless tokens are required. Its policy
// allows no inline script, and no host but the voters.
func TestPage(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n2")
	if w := getFrom(t, s, "http://10.0.0.1:7401/", ""); w.Code != http.StatusFound || w.Header().Get("Location") != "./ui/" {
		t.Errorf("/ leads to %q with status %d", w.Header().Get("Location"), w.Code)
	}
	page := func(s *Server) (string, http.Header) {
		w := getFrom(t, s, "http://10.0.0.1:7401/ui/", "")
		found := regexp.MustCompile(`data-overview="([^"]*)"`).FindStringSubmatch(w.Body.String())
		if w.Code != http.StatusOK || found == nil {
			t.Fatalf("/ui/: %d %s", w.Code, w.Body)
		}
		return html.UnescapeString(found[1]), w.Header()
	}
	text, header := page(s)
	var o api.Overview
	if err := json.Unmarshal([]byte(text), &o); err != nil || o.Status.Node != "n2" || len(o.Nodes) != 3 {
		t.Errorf("the overview in the page is %s: %v", text, err)
	}
	policy := header.Get("Content-Security-Policy")
	if !strings.Contains(policy, "default-src 'none'; script-src 'self';") || strings.Contains(policy, "unsafe") || !strings.Contains(policy, "connect-src 'self' http://n1:7401") {
		t.Errorf("Content-Security-Policy: %s", policy)
	}
	_, guarded := b.serve("n2", func(c *Config) { c.Authenticate = func(string) (Caller, bool) { return Caller{}, false } })
	if text, _ := page(guarded); text != "" {
		t.Errorf("the page tells strangers %s", text)
	}
	for name, code := range map[string]int{"main.js": 200, "ui.css": 200, "hf.woff2": 200, "index.html": 404, "x.js": 404} {
		if w := getFrom(t, guarded, "http://10.0.0.1:7401/ui/"+name, ""); w.Code != code {
			t.Errorf("/ui/%s: status %d, want %d", name, w.Code, code)
		}
	}
}

// A browser lets the pages of other members read answers, and no other pages.
func TestPagesOfOtherMembers(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	for origin, want := range map[string]string{"http://n2:7401": "http://n2:7401", "http://evil.example": ""} {
		if got := getFrom(t, s, "http://10.0.0.1:7401/v1/status", origin).Header().Get("Access-Control-Allow-Origin"); got != want {
			t.Errorf("%s: Access-Control-Allow-Origin is %q, want %q", origin, got, want)
		}
		r := httptest.NewRequestWithContext(t.Context(), http.MethodOptions, "http://10.0.0.1:7401/v1/nodes/n2/weight", nil)
		r.Header.Set("Origin", origin)
		r.Header.Set("Access-Control-Request-Method", http.MethodPost)
		w := httptest.NewRecorder()
		s.ServeHTTP(w, r)
		if allowed := w.Code == http.StatusNoContent && strings.Contains(w.Header().Get("Access-Control-Allow-Headers"), "Authorization"); allowed != (want != "") {
			t.Errorf("%s: the browser's question is answered with %d", origin, w.Code)
		}
	}
}
