package server

import (
	"context"
	"net/http"
	"net/http/httptest"
	"strings"
	"testing"

	"github.com/holdfast-cluster/holdfast/api"
	"github.com/holdfast-cluster/holdfast/internal/testing/paste"
)

// fromPage sends a request like a browser does for a web page: with the page's origin and, unless
// site is "", with Sec-Fetch-Site.
func fromPage(ctx context.Context, h http.Handler, method, target, origin, site string) *httptest.ResponseRecorder {
	r := httptest.NewRequestWithContext(ctx, method, target, strings.NewReader(`{"reason":"x"}`))
	r.Header.Set("Content-Type", "text/plain")
	r.Header.Set("Origin", origin)
	if site != "" {
		r.Header.Set("Sec-Fetch-Site", site)
	}
	w := httptest.NewRecorder()
	h.ServeHTTP(w, r)
	return w
}

// goneClient returns a cancelled context, so that a stream or profile ends at once if it is not
// refused.
func goneClient(t *testing.T) context.Context {
	t.Helper()
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	return ctx
}

// A web page of another site cannot change anything on a node without tokens, nor get profiles, whether or not
// the browser sends Sec-Fetch-Site. Pages of a member, and programs other than browsers, can.
func TestOtherSites(t *testing.T) {
	b := newBackend(t)
	_, s := b.serve("n1")
	before := b.m.View().Revision
	const evil = "http://evil.example"
	for pattern, rt := range s.routes {
		if rt.method == http.MethodGet && !strings.HasPrefix(rt.path, "/debug/") {
			continue
		}
		path := "http://10.0.0.1:7401" + strings.NewReplacer("{id}", "n2", "{chain}", "c").Replace(rt.path)
		for _, site := range []string{"", "cross-site", "same-site"} {
			t.Run(pattern+" "+site, func(t *testing.T) {
				refusedWith(t, fromPage(goneClient(t), s, rt.method, path, evil, site), api.CrossSite, "")
			})
		}
	}
	if got := b.m.View().Revision; got != before {
		t.Fatalf("the revision went from %d to %d", before, got)
	}
	const freeze, thaw = "http://10.0.0.1:7401/v1/freeze", "http://10.0.0.1:7401/v1/thaw"
	for _, c := range []struct{ origin, site string }{
		{"http://10.0.0.1:7401", "same-origin"},
		{"http://10.0.0.1:7401", ""},
		{"http://n2:7401", "cross-site"}, // a page of n2
		{"http://n2:7401", ""},
	} {
		if w := fromPage(t.Context(), s, http.MethodPost, freeze, c.origin, c.site); w.Code != http.StatusOK {
			t.Errorf("a page of %s (%s) was refused: %s", c.origin, c.site, w.Body)
		}
	}
	into[api.Done](t, ask(t, s, http.MethodPost, thaw, `{}`), http.StatusOK)
	for _, origin := range []string{"https://n2:7401", "http://n2", "http://n2:80", "null", "http://n2:7401.evil.example"} {
		refusedWith(t, fromPage(t.Context(), s, http.MethodPost, freeze, origin, "cross-site"), api.CrossSite, "")
	}
}

// A node without tokens accepts only its own host names, except for public pages. With tokens it accepts every
// name.
func TestUnknownHosts(t *testing.T) {
	b := newBackend(t)
	n, s := b.serve("n1", func(c *Config) { c.Hosts = []string{"n1.example"} })
	for pattern, rt := range s.routes {
		path := strings.NewReplacer("{id}", "n2", "{chain}", "c").Replace(rt.path)
		w := fromPage(goneClient(t), s, rt.method, "http://evil.example:7401"+path, "http://evil.example:7401", "same-origin")
		if _, open := rt.requiredRole(); open {
			if got := w.Header().Get(api.HeaderCode); got == string(api.CrossSite) {
				t.Errorf("%s is refused under another name", pattern)
			}
			continue
		}
		t.Run(pattern, func(t *testing.T) { refusedWith(t, w, api.CrossSite, "Host") })
	}
	guarded := b.guarded(n)
	for host, known := range map[string]bool{
		"127.0.0.1:7401": true, "10.1.2.3": true, "[::1]:7401": true, "localhost:7401": true, "LocalHost.": true, "N1.example:80": true,
		"evil.example": false, "n1.example.evil.example": false, "localhost.evil.example": false, "127.0.0.1.evil.example": false, "": true,
	} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/nodes", http.NoBody)
		r.Host = host
		r.Header.Set("Authorization", "Bearer read")
		for i, h := range []http.Handler{s, s.Peers(), guarded} {
			w := httptest.NewRecorder()
			h.ServeHTTP(w, r)
			if got, want := w.Code == http.StatusOK, known || i > 0; got != want {
				t.Errorf("host %q, handler %d: answered %v, want %v: %s", host, i, got, want, w.Body)
			}
		}
	}
}

// A caller chooses the host that a refusal advises to allow, so a shell must read it as one argument.
func TestAdvisedHostCanBePasted(t *testing.T) {
	_, s := newBackend(t).serve("n1", func(*Config) {})
	long := strings.Repeat("$(x)", 100)
	for host, want := range map[string]string{"a$(x);b": "a$(x);b", "it's*": "it's*", long: "HOST"} {
		r := httptest.NewRequestWithContext(t.Context(), http.MethodGet, "/v1/nodes", http.NoBody)
		r.Host = host
		flag, _, _ := strings.Cut(paste.From(t, s.checkHost(r).Detail, "--http-host"), ", or allow")
		paste.Check(t, "holdfast "+flag, "holdfast", "--http-host", want)
	}
}

// A proxy may replace Host or drop its port. A page at its address can then make changes only if that
// is an alias, and the refusal names the flag. Other ports of its host remain other sites.
func TestAliases(t *testing.T) {
	_, s := newBackend(t).serve("n1", func(c *Config) { c.Aliases = []string{"Proxy.example", "lb.example:8080"} })
	for _, c := range []struct{ host, origin, site, refusal string }{
		{"10.0.0.1:7401", "http://proxy.example", "", ""},
		{"10.0.0.1:7401", "https://proxy.example", "", ""},
		{"lb.example", "http://lb.example:8080", "", ""},
		{"proxy.example.:81", "http://proxy.example.:81", "", ""},
		{"10.0.0.1:7401", "http://proxy.example:81", "", "--http-host proxy.example:81"},
		{"10.0.0.1:7401", "http://lb.example", "", "--http-host lb.example"},
		{"10.0.0.1:7401", "http://proxy.example", "cross-site", "web page of http://proxy.example"},
		{"proxy.example", "http://evil.example", "", "web page of http://evil.example"},
		{"proxy.example", "null", "", "web page of null"},
		{"a.proxy.example", "", "", "--http-host a.proxy.example"},
	} {
		w := fromPage(t.Context(), s, http.MethodPost, "http://"+c.host+"/v1/freeze", c.origin, c.site)
		if (w.Code == http.StatusOK) != (c.refusal == "") || !strings.Contains(w.Body.String(), c.refusal) {
			t.Errorf("%+v: %d %s", c, w.Code, w.Body)
		}
	}
}

// The origin of a member must be written like browsers do: without the scheme's default port.
func TestOriginOf(t *testing.T) {
	for address, want := range map[string]string{
		"10.0.0.1:7401": "http://10.0.0.1:7401", "https://[::1]:7401": "https://[::1]:7401",
		"n1:80": "http://n1", "https://n1:443": "https://n1", "n1:443": "http://n1:443",
	} {
		if got := originOf(address); got != want {
			t.Errorf("%s: %s, want %s", address, got, want)
		}
	}
}
